package dev

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// The default addresses are those that Kafka's clients and postrider run have by default.
const (
	DefaultKafkaListen = "127.0.0.1:9092"
	DefaultListen      = "127.0.0.1:8080"
)

// loopback reads a port or a loopback address. It resolves no name, since that could lead to another interface.
func loopback(flag, text string) (netip.AddrPort, error) {
	address := strings.TrimPrefix(strings.ToLower(strings.TrimSpace(text)), "localhost:")
	if !strings.Contains(address, ":") {
		address = "127.0.0.1:" + address
	}
	parsed, err := netip.ParseAddrPort(address)
	if err != nil || !parsed.Addr().IsLoopback() {
		return parsed, diagnosis.Usage.New(flag, "must be a loopback address with a port, because postrider dev is only for this machine").
			Say("use a port alone, or an address such as 127.0.0.1:9192")
	}
	return parsed, nil
}

// listen also refuses a port on which another program answers. macOS would allow both, and give its clients to this one.
func listen(ctx context.Context, flag string, address netip.AddrPort) (listener net.Listener, err error) {
	if other, refused := (&net.Dialer{Timeout: 200 * time.Millisecond}).DialContext(ctx, "tcp", address.String()); refused == nil {
		_ = other.Close()
		err = errors.New("the port is in use")
	} else if listener, err = new(net.ListenConfig).Listen(ctx, "tcp", address.String()); err == nil {
		return listener, nil
	}
	return nil, diagnosis.Conflict.New("cannot listen on "+address.String(), err.Error()).Wrap(err).
		Say("stop the program that has it, or choose another port with " + flag + " PORT")
}

func listenForConsole(ctx context.Context, given string) (net.Listener, error) {
	if given == "" {
		if listener, err := listenForConsole(ctx, DefaultListen); err == nil {
			return listener, nil
		}
		given = "0"
	}
	address, err := loopback("--listen", given)
	if err != nil {
		return nil, err
	}
	return listen(ctx, "--listen", address)
}
