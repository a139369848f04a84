package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/url"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// network stands between some clients and their servers, and passes everything on half a round trip later.
type network struct {
	database, kafka string // The addresses of its ends, or "" if there is no such network.
}

func newNetwork(ctx context.Context, s settings, trip time.Duration) (n network, err error) {
	u, err := url.Parse(s.database)
	if err != nil {
		return n, fmt.Errorf("database URL cannot be read")
	}
	// A goroutine that sleeps in the system keeps its processor for a while, which would delay the others.
	runtime.GOMAXPROCS(runtime.NumCPU() + 32)
	if n.database, err = delay(ctx, u.Host, trip, false); err == nil {
		n.kafka, err = delay(ctx, s.kafka, trip, true)
	}
	return n, err
}

// databaseURL returns the URL that reaches the same database across the network.
func (n network) databaseURL(direct string) string {
	u, err := url.Parse(direct)
	if err != nil || n.database == "" {
		return direct
	}
	return strings.Replace(direct, u.Host, n.database, 1)
}

// delay returns the address of a proxy for far. A broker's responses name its address, so for one they are rewritten.
func delay(ctx context.Context, far string, trip time.Duration, broker bool) (string, error) {
	ln, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { _ = ln.Close() })
	response := bytes.Clone
	if broker {
		advertised, proxy := kafkaAddress(far), kafkaAddress(ln.Addr().String())
		if len(advertised) != len(proxy) {
			return "", fmt.Errorf("a delay needs a broker that advertises 127.0.0.1, not %s", far)
		}
		response = func(data []byte) []byte { return bytes.ReplaceAll(data, advertised, proxy) }
	}
	go func() {
		for {
			near, err := ln.Accept()
			if err != nil {
				return
			}
			server, err := (&net.Dialer{}).DialContext(ctx, "tcp", far)
			if err != nil {
				_ = near.Close()
				continue
			}
			go forward(server, near, trip/2, bytes.Clone)
			go forward(near, server, trip/2, response)
		}
	}()
	return ln.Addr().String(), nil
}

// kafkaAddress encodes an address as Kafka's responses do, without the length of the host.
func kafkaAddress(address string) []byte {
	host, port, _ := net.SplitHostPort(address)
	number, _ := strconv.ParseUint(port, 10, 16)
	return binary.BigEndian.AppendUint32([]byte(host), uint32(number))
}

// parcel is what was read at once.
type parcel struct {
	data []byte
	due  time.Time
}

// forward copies one direction of a connection. Its queue is bounded, so a slow receiver slows the sender down.
func forward(to, from net.Conn, after time.Duration, copyOf func([]byte) []byte) {
	way := make(chan parcel, 128)
	defer close(way)
	go deliver(to, way)
	for read := make([]byte, 64<<10); ; {
		n, err := from.Read(read)
		if n > 0 {
			way <- parcel{copyOf(read[:n]), time.Now().Add(after)}
		}
		if err != nil {
			return
		}
	}
}

// deliver waits in the system, since the runtime's timers are up to a millisecond late.
func deliver(to net.Conn, way <-chan parcel) {
	defer func() { _ = to.Close() }()
	for p := range way {
		for wait := time.Until(p.due); wait > 0; wait = time.Until(p.due) {
			rest := syscall.NsecToTimespec(int64(wait))
			_ = syscall.Nanosleep(&rest, nil)
		}
		_, _ = to.Write(p.data)
	}
}
