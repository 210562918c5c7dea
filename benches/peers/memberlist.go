// Runs nodes of HashiCorp's memberlist with its LAN defaults, for the convergence and capacity benchmarks.
//
// It reads one command per line, and answers with "ok" or "failed", the command and its node:
//
//	start NUMBER ADDRESS    start a node at this address
//	join NUMBER ADDRESS     join the node at this address
//	leave NUMBER            leave gracefully
//	abort NUMBER            stop without a leave message
//
// Each event is a line "saw UNIX_NANOSECONDS OBSERVER MEMBER up|failed".
package main

import (
	"bufio"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	port     = 7946
	leaveMax = 30 * time.Second
)

var output sync.Mutex

func say(format string, values ...interface{}) {
	output.Lock()
	defer output.Unlock()
	fmt.Printf(format+"\n", values...)
}

// events prints a node's events.
type events struct{ observer string }

func (e events) saw(node *memberlist.Node, sight string) {
	now := time.Now().UnixNano()
	say("saw %d %s %s %s", now, e.observer, node.Name, sight)
}

func (e events) NotifyJoin(node *memberlist.Node) { e.saw(node, "up") }

// A leave is not distinguished from a failure.
func (e events) NotifyLeave(node *memberlist.Node) { e.saw(node, "failed") }

func (e events) NotifyUpdate(node *memberlist.Node) { e.saw(node, "up") }

// bound connects from its node's own address: otherwise a partition would not affect TCP.
type bound struct {
	*memberlist.NetTransport
	from net.IP
}

func (t bound) DialTimeout(address string, limit time.Duration) (net.Conn, error) {
	dialer := net.Dialer{Timeout: limit, LocalAddr: &net.TCPAddr{IP: t.from}}
	return dialer.Dial("tcp", address)
}

func (t bound) DialAddressTimeout(to memberlist.Address, limit time.Duration) (net.Conn, error) {
	return t.DialTimeout(to.Addr, limit)
}

func start(number, address string) (*memberlist.Memberlist, error) {
	transport, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{
		BindAddrs: []string{address},
		BindPort:  port,
		Logger:    log.New(io.Discard, "", 0),
	})
	if err != nil {
		return nil, err
	}
	config := memberlist.DefaultLANConfig()
	config.Transport = bound{transport, net.ParseIP(address)}
	config.Name = number
	config.BindAddr, config.BindPort = address, port
	config.AdvertiseAddr, config.AdvertisePort = address, port
	config.Events = events{number}
	config.LogOutput = io.Discard
	return memberlist.Create(config)
}

func obey(node *memberlist.Memberlist, order, address string) error {
	switch order {
	case "join":
		_, err := node.Join([]string{fmt.Sprintf("%s:%d", address, port)})
		return err
	case "leave":
		return node.Leave(leaveMax)
	case "abort":
		return node.Shutdown()
	}
	return fmt.Errorf("unknown order")
}

func answer(order, number string, err error) {
	if err != nil {
		say("failed %s %s %s", order, number, strings.ReplaceAll(err.Error(), "\n", " "))
		return
	}
	say("ok %s %s", order, number)
}

func main() {
	nodes := map[string]*memberlist.Memberlist{}
	input := bufio.NewScanner(os.Stdin)
	for input.Scan() {
		words := append(strings.Fields(input.Text()), "", "", "")
		order, number, address := words[0], words[1], words[2]
		if order == "start" {
			node, err := start(number, address)
			if err == nil {
				nodes[number] = node
			}
			answer(order, number, err)
		} else if node, known := nodes[number]; known {
			go func() { answer(order, number, obey(node, order, address)) }()
		} else {
			answer(order, number, fmt.Errorf("no such node"))
		}
	}
}
