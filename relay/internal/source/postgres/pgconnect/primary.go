package pgconnect

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/relay/internal/source/db/primary"
)

var wantsStandby = regexp.MustCompile(`target_session_attrs=(read-only|standby|prefer-standby)`)

// dialer's keepalives detect a vanished server within the time that a standby relay waits.
var dialer = &net.Dialer{KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 2 * time.Second, Count: 3}}

// endpoints lists every host, once for each TLS mode that is tried.
func endpoints(config *pgx.ConnConfig) []*pgconn.FallbackConfig {
	return append([]*pgconn.FallbackConfig{{Host: config.Host, Port: config.Port, TLSConfig: config.TLSConfig}}, config.Fallbacks...)
}

func addressOf(e *pgconn.FallbackConfig) string {
	_, address := pgconn.NetworkAddress(e.Host, e.Port)
	return address
}

func hostsOf(config *pgx.ConnConfig) (hosts []string) {
	for _, e := range endpoints(config) {
		if !slices.Contains(hosts, addressOf(e)) {
			hosts = append(hosts, addressOf(e))
		}
	}
	return hosts
}

// followPrimary sends connections to the writable host. If there is none, pgx tries them all and says why each failed.
func followPrimary(config *pgx.ConnConfig, url string) {
	if wantsStandby.MatchString(url) {
		config.DialFunc = dialer.DialContext
		return
	}
	hosts := hostsOf(config)
	cluster := primary.Register(url, hosts, func(ctx context.Context, host string) (primary.Server, error) { return probeHost(ctx, url, host) })
	if len(hosts) > 1 { // DialFunc needs host names, not the addresses that they resolve to.
		config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	}
	timeout := config.ConnectTimeout / 2
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		_, _ = cluster.Host(ctx, timeout)
		return cluster.Dial(ctx, dialer, network, address)
	}
}

func probeHost(ctx context.Context, url, host string) (primary.Server, error) {
	config, err := parseURL(url)
	if err != nil {
		return primary.Server{}, err
	}
	only := slices.DeleteFunc(endpoints(config), func(e *pgconn.FallbackConfig) bool { return addressOf(e) != host })
	if len(only) == 0 {
		return primary.Server{}, fmt.Errorf("%s is no longer in database.url", host)
	}
	config.Host, config.Port, config.TLSConfig, config.Fallbacks = only[0].Host, only[0].Port, only[0].TLSConfig, only[1:]
	config.ValidateConnect, config.RuntimeParams["application_name"] = nil, "postrider-probe"
	delete(config.RuntimeParams, poolModeParam)
	conn, err := pgconn.ConnectConfig(ctx, &config.Config)
	if err != nil {
		var server primary.Server
		if pg, ok := errors.AsType[*pgconn.PgError](err); ok && withServerCode(pg).Code == "28P01" { // invalid_password
			server.Denied = pg
		}
		return server, Explain(url, config, err)
	}
	defer func() { _ = conn.Close(ctx) }()
	return describeServer(ctx, conn)
}

// describeServer identifies a server by its timeline, which every promotion changes and no restart does. Without
// that it uses the server's start, so a restart counts as a failover. So it does on Aurora, whose instances share
// their storage and need not change the timeline.
func describeServer(ctx context.Context, conn *pgconn.PgConn) (primary.Server, error) {
	row, err := firstRow(ctx, conn, "SELECT current_setting('transaction_read_only') = 'off', to_regproc('aurora_version') IS NOT NULL, "+Incarnation)
	if err != nil {
		return primary.Server{}, err
	}
	server := primary.Server{ID: row[2], Writable: row[0] == "t"}
	control, err := Evaluate(ctx, conn, SystemID, Timeline)
	if err != nil {
		return primary.Server{}, err
	}
	if server.Timeline, _ = strconv.ParseInt(control[1], 10, 64); !slices.Contains(control, "") && row[1] != "t" {
		server.ID = control[0] + "." + control[1]
	}
	return server, nil
}
