// Command proxy adds a round trip to TCP connections. dev/servers puts it in front of the brokers of a cluster:
//
//	proxy -round-trip 1ms LISTEN_ADDRESS=SERVER_ADDRESS…
package main

import (
	"context"
	"flag"
	"log"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/bench/internal/delay"
)

func main() {
	trip := flag.Duration("round-trip", time.Millisecond, "the time that a request and its response lose together")
	flag.Parse()
	ctx := context.Background()
	var serving sync.WaitGroup
	for _, route := range flag.Args() {
		near, far, ok := strings.Cut(route, "=")
		if !ok {
			log.Fatalf("%q is not LISTEN_ADDRESS=SERVER_ADDRESS", route)
		}
		ln, err := (&net.ListenConfig{}).Listen(ctx, "tcp", near)
		if err != nil {
			log.Fatal(err)
		}
		serving.Go(func() { delay.Serve(ctx, ln, far, *trip) })
	}
	serving.Wait()
}
