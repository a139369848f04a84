package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/bench/internal/delay"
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
	if n.database, err = startProxy(ctx, u.Host, trip, false); err == nil {
		n.kafka, err = startProxy(ctx, s.kafka, trip, true)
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

// startProxy returns the address of a proxy for far. A broker's responses name its address, so for one they are rewritten.
func startProxy(ctx context.Context, far string, trip time.Duration, broker bool) (string, error) {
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
	go delay.Serve(ctx, ln, far, trip, response)
	return ln.Addr().String(), nil
}

// kafkaAddress encodes an address as Kafka's responses do, without the length of the host.
func kafkaAddress(address string) []byte {
	host, port, _ := net.SplitHostPort(address)
	number, _ := strconv.ParseUint(port, 10, 16)
	return binary.BigEndian.AppendUint32([]byte(host), uint32(number))
}
