package main

import (
	"context"
	"errors"
	"os"
	"strings"
)

// useCluster replaces the single broker with the replicated cluster, which has a Connect worker for each guarantee.
func (s *settings) useCluster() error {
	brokers := os.Getenv("POSTRIDER_TEST_KAFKA_CLUSTER")
	if brokers == "" {
		return errors.New(`-cluster: no cluster is known; run dev/servers up connect-cluster && eval "$(dev/servers env)"`)
	}
	s.brokers = strings.Split(brokers, ",")
	s.kafka = s.brokers[0]
	s.connect, s.connectExactlyOnce = os.Getenv("POSTRIDER_TEST_CONNECT_AT_LEAST_ONCE"), os.Getenv("POSTRIDER_TEST_CONNECT_EXACTLY_ONCE")
	return nil
}

// warmServers gives the JVMs of the brokers and workers time to compile the code that small transactions use.
func warmServers(ctx context.Context, s settings) error {
	const seconds = 300
	names := []string{"mark", "leave"}
	for _, name := range []string{debeziumExactlyOnce, "debezium"} {
		if worker, _ := s.workerFor(name); worker != "" {
			names = append(names, name)
		}
	}
	s.only, s.rate, s.seconds = "", 200, seconds/len(names)
	return eachTailer(ctx, s, names, func(b *tailBed, _ string, pid int) error {
		_, _, err := b.steadyTraffic(ctx, s, pid)
		return err
	})
}
