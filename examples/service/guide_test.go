//go:build unix

package main

import (
	"context"
	"log"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/postrider/postrider/outbox"
)

// TestMain gives the guide's test a database of its own. The test binary can also be the service.
func TestMain(m *testing.M) {
	server := os.Getenv("POSTRIDER_TEST_POSTGRES")
	switch {
	case os.Getenv("SERVICE_UNDER_TEST") != "":
		main()
	case server != "":
		name := "service_" + strings.ReplaceAll(outbox.NewID(), "-", "")
		execute(server, "CREATE DATABASE "+name)
		defer execute(server, "DROP DATABASE "+name+" WITH (FORCE)")
		u, _ := url.Parse(server) // execute has connected to it.
		u.Path = name
		_ = os.Setenv("TEST_DATABASE_URL", u.String())
		m.Run()
	case os.Getenv("CI") == "true":
		log.Fatal("POSTRIDER_TEST_POSTGRES is not set, and CI must not skip")
	default:
		m.Run()
	}
}

func execute(server, statement string) {
	ctx := context.Background()
	conn, err := pgx.Connect(ctx, server)
	if err == nil {
		_, err = conn.Exec(ctx, statement)
		_ = conn.Close(ctx)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func TestGuide_ShowsTheseFiles(t *testing.T) {
	guide, err := os.ReadFile("../../docs/start/service.md")
	require.NoError(t, err)
	for _, name := range []string{"shop.go", "main.go", "shop_test.go"} {
		code, err := os.ReadFile(name)
		require.NoError(t, err)
		require.True(t, strings.Contains(string(guide), "```go\n"+string(code)+"```\n"), "the guide's copy of %s differs", name)
	}
}

func TestGuide_ServiceInvoicesAnOrderThroughKafka(t *testing.T) {
	database := os.Getenv("TEST_DATABASE_URL")
	if database == "" {
		t.Skip("set POSTRIDER_TEST_POSTGRES (dev/servers up)")
	}
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1)) // The guide's topic names would collide on a shared broker.
	require.NoError(t, err)
	defer cluster.Close()
	free, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, free.Close())
	service := exec.CommandContext(t.Context(), os.Args[0])
	service.Env = append(os.Environ(), "SERVICE_UNDER_TEST=1", "DATABASE_URL="+database, "KAFKA_BROKER="+cluster.ListenAddrs()[0], "LISTEN="+free.Addr().String())
	service.Stderr = t.Output()
	require.NoError(t, service.Start())
	defer func() {
		require.NoError(t, service.Process.Signal(syscall.SIGTERM))
		require.NoError(t, service.Wait())
	}()
	status := func(method, path string) int {
		request, _ := http.NewRequestWithContext(t.Context(), method, "http://"+free.Addr().String()+path, http.NoBody)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return 0
		}
		_ = response.Body.Close()
		return response.StatusCode
	}

	require.Eventually(t, func() bool { return status("GET", "/postrider/readyz") == http.StatusOK }, time.Minute, 50*time.Millisecond)
	require.Equal(t, http.StatusOK, status("GET", "/postrider/"))
	require.Equal(t, http.StatusOK, status("POST", "/orders/o-1"))
	conn, err := pgx.Connect(t.Context(), database)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	require.Eventually(t, func() (invoiced bool) {
		err := conn.QueryRow(t.Context(), `SELECT invoice = (SELECT id FROM invoices WHERE order_no = no) FROM orders WHERE no = 'o-1'`).Scan(&invoiced)
		return err == nil && invoiced
	}, time.Minute, 50*time.Millisecond)
}
