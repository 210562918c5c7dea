"""A delay line between two new tap devices. Arguments: NAME SECONDS NAME SECONDS.

A frame that the kernel sends to one device comes out of the other after the first one's delay.
Prints a line when the devices exist, and exits when standard input closes.
"""

import fcntl
import heapq
import os
import select
import struct
import sys
import time

TUNSETIFF, IFF_TAP, IFF_NO_PI = 0x400454CA, 0x0002, 0x1000


def open_tap(name):
    tap = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TAP | IFF_NO_PI))
    return tap


one, other = open_tap(sys.argv[1]), open_tap(sys.argv[3])
routes = {one: (other, float(sys.argv[2])), other: (one, float(sys.argv[4]))}
queue = []
print("ready", flush=True)
while True:
    wait = max(queue[0][0] - time.monotonic(), 0) if queue else None
    for tap in select.select([sys.stdin, one, other], [], [], wait)[0]:
        if tap is sys.stdin:
            sys.exit()
        frame, (out, delay) = os.read(tap, 65536), routes[tap]
        heapq.heappush(queue, (time.monotonic() + delay, out, frame))
    while queue and queue[0][0] <= time.monotonic():
        _, out, frame = heapq.heappop(queue)
        try:
            os.write(out, frame)
        except OSError:
            pass  # The device is not up yet.
