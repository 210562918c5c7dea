// Preloaded into agents, to give their sockets the buffers of a stock Linux host. The real limits,
// net.core.wmem_max and rmem_max, can only be set for the whole machine.
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

static const int STOCK_BYTES = 212992;

int setsockopt(int socket, int level, int name, const void *value, socklen_t length) {
    int is_buffer = level == SOL_SOCKET && (name == SO_SNDBUF || name == SO_RCVBUF);
    if (is_buffer && length == sizeof(int) && *(const int *)value > STOCK_BYTES) value = &STOCK_BYTES;
    return syscall(SYS_setsockopt, socket, level, name, value, length);
}
