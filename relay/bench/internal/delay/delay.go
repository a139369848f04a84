// Package delay is a TCP proxy that stands in for the network between two machines.
package delay

import (
	"bytes"
	"context"
	"net"
	"runtime"
	"syscall"
	"time"
)

// Serve connects ln's clients to far until ln is closed, and passes everything on half a round trip later.
func Serve(ctx context.Context, ln net.Listener, far string, trip time.Duration) {
	// A goroutine that sleeps in the system keeps its processor for a while, which would delay the others.
	runtime.GOMAXPROCS(runtime.NumCPU() + 32)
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
		go forward(server, near, trip/2)
		go forward(near, server, trip/2)
	}
}

// parcel is what was read at once.
type parcel struct {
	data []byte
	due  time.Time
}

// forward copies one direction of a connection. Its queue is bounded, so a slow receiver slows the sender down.
func forward(to, from net.Conn, after time.Duration) {
	way := make(chan parcel, 128)
	defer close(way)
	go deliver(to, way)
	for read := make([]byte, 64<<10); ; {
		n, err := from.Read(read)
		if n > 0 {
			way <- parcel{bytes.Clone(read[:n]), time.Now().Add(after)}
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
