// Package owntopic decides how the topics that Postrider creates for itself are replicated.
package owntopic

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// Replicas is how many a topic gets if the cluster has as many brokers.
	Replicas = 3
	inSync   = 2

	minInSync = "min.insync.replicas"
)

// Replication is part of a request to create a topic.
type Replication struct {
	Factor  int16             // -1 is the cluster's default
	Configs map[string]string // to add to the topic's
}

// Create calls create with three replicas and min.insync.replicas=2, for each where the cluster has three brokers and its
// default is lower. A configured factor above zero wins. If the cluster refuses, it calls create again with the defaults.
// create returns the broker's kerr error.
func Create(ctx context.Context, client kmsg.Requestor, name string, configured int16, create func(Replication) error) error {
	plain := Replication{Factor: -1}
	if configured > 0 {
		plain.Factor = configured
	}
	durable, err := raise(ctx, client, name, plain)
	if err != nil {
		return err
	}
	if durable.Factor != plain.Factor || durable.Configs != nil {
		if err := create(durable); !RefusesSettings(err) && !errors.Is(err, kerr.InvalidReplicationFactor) {
			return err
		}
	}
	return create(plain)
}

// RefusesSettings reports whether a cluster might create the topic with other settings.
func RefusesSettings(err error) bool {
	return errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.InvalidConfig) || errors.Is(err, kerr.InvalidRequest)
}

func raise(ctx context.Context, client kmsg.Requestor, name string, r Replication) (Replication, error) {
	if r.Factor > 0 && r.Factor < Replicas {
		return r, nil
	}
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{} // Nil would ask for every topic.
	cluster, err := request.RequestWith(ctx, client)
	if err != nil {
		return r, fmt.Errorf("count the brokers: %w", err)
	}
	if len(cluster.Brokers) < Replicas {
		return r, nil
	}
	factor, acknowledging, err := defaults(ctx, client, name)
	if r.Factor < 0 && factor < Replicas {
		r.Factor = Replicas
	}
	if acknowledging < inSync {
		r.Configs = map[string]string{minInSync: strconv.Itoa(inSync)}
	}
	return r, err
}

// defaults asks what a topic would get, which needs no ACL on the cluster. What the cluster does not tell counts as low.
func defaults(ctx context.Context, client kmsg.Requestor, name string) (factor int16, acknowledging int, _ error) {
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, 1, -1
	request := kmsg.NewPtrCreateTopicsRequest()
	request.ValidateOnly, request.Topics = true, []kmsg.CreateTopicsRequestTopic{topic}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return 0, 0, fmt.Errorf("read the defaults for new topics: %w", err)
	}
	for _, answer := range response.Topics {
		factor = answer.ReplicationFactor
		for _, config := range answer.Configs {
			if config.Name == minInSync && config.Value != nil {
				acknowledging, _ = strconv.Atoi(*config.Value)
			}
		}
	}
	return factor, acknowledging, nil
}
