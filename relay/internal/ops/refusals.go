package ops

import (
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A refused request waits for as long as it has been refused so far, within these limits.
const minRefusalWait, maxRefusalWait = time.Minute, 5 * time.Minute

// Permission is an operation on one kind of Kafka resource.
type Permission int

// These are the permissions that watching consumers uses.
const (
	DescribeGroup Permission = iota
	DescribeTopic
	ReadTopic
	DescribeTopicConfigs
)

// Refusals backs off from requests that lack an ACL, because brokers log each denial. The zero value has seen none.
type Refusals struct {
	mu  sync.Mutex
	all map[request]refusal
}

type request struct {
	permission Permission
	name       string
}

type refusal struct {
	err          error
	first, until time.Time
}

// Refused reports whether an ACL on a group or a topic is missing.
func Refused(err error) bool {
	return errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.TopicAuthorizationFailed)
}

// Try makes a request, or returns the error with which it was recently refused.
func (r *Refusals) Try(p Permission, name string, ask func() error) error {
	err := r.recent(p, name)
	if err == nil {
		err = ask()
		r.record(p, name, err)
	}
	return err
}

func (r *Refusals) recent(p Permission, name string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last := r.all[request{p, name}]; time.Now().Before(last.until) {
		return last.err
	}
	return nil
}

func (r *Refusals) record(p Permission, name string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	key, now := request{p, name}, time.Now()
	if !Refused(err) {
		delete(r.all, key)
		return
	}
	if r.all == nil {
		r.all = map[request]refusal{}
	}
	first := now
	if last, known := r.all[key]; known {
		first = last.first
	}
	r.all[key] = refusal{err, first, now.Add(min(max(now.Sub(first), minRefusalWait), maxRefusalWait))}
}

// forget bounds the memory for resources that are gone.
func (r *Refusals) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.all, func(_ request, last refusal) bool { return time.Since(last.until) > maxRefusalWait })
}
