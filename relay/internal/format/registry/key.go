package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

// ErrUnreadable reports a topic whose records the relay may not read.
var ErrUnreadable = errors.New("the topic cannot be read")

type keyTopic struct{ subject, topic string }

// keyChoice is the version that a topic's keys use. It holds until the subject has another latest version.
type keyChoice struct {
	schema   *schema
	latestID int
	failure  *event.Failure
	at       time.Time
}

// keySchema returns the version for a topic's keys. Its id is part of each key's bytes, so a change would move keys
// to other partitions. The topic itself remembers the version, for every relay and across restarts.
func (r *Registry) keySchema(to Target, subject *lookup) (*schema, *event.Failure) {
	if r.keyVersion > 0 {
		i := slices.IndexFunc(subject.versions, func(s *schema) bool { return s.Version == r.keyVersion })
		if i < 0 {
			return nil, cmp.Or(subject.stale, r.unusable(to.Subject, fmt.Sprint("has no version ", r.keyVersion), "correct record.key.version"))
		}
		return subject.versions[i], r.checkRules(to.Subject, subject.versions[i])
	}
	key, latest := keyTopic{to.Subject, to.KeyOf}, subject.versions[0]
	c := r.keys.get(key)
	if c.at.IsZero() || c.latestID != latest.ID || c.failure != nil && time.Since(c.at) >= retryAfter {
		c.schema, c.failure = r.chooseKeySchema(to, subject, c.schema)
		c.latestID, c.at = latest.ID, time.Now()
		r.keys.put(key, c)
	}
	if c.failure != nil {
		return nil, c.failure
	}
	return c.schema, r.checkRules(to.Subject, c.schema)
}

func (r *Registry) chooseKeySchema(to Target, subject *lookup, previous *schema) (*schema, *event.Failure) {
	latest := subject.versions[0]
	switch {
	case subject.stale != nil && latest.Version > 1: // The topic's version may be among those that are missing.
		return previous, subject.stale
	case len(subject.versions) == 1:
		return latest, nil
	}
	versionOf := func(key []byte) int {
		return slices.IndexFunc(subject.versions, func(s *schema) bool { return Framed(key) && s.ID == schemaID(key) })
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	key, err := r.o.LastKey(ctx, to.KeyOf, func(key []byte) bool { return versionOf(key) >= 0 })
	switch {
	case err == nil:
		return subject.versions[max(0, versionOf(key))], nil
	case previous == nil && !r.o.DryRun && !errors.Is(err, ErrUnreadable):
		return nil, &event.Failure{Class: event.ClassUnavailable, Code: "KEY_SCHEMA_UNKNOWN",
			Text: fmt.Sprintf("cannot find which version of subject %.200q the topic's keys have: %.300s", to.Subject, err),
			Hint: diagnosis.Say("publishing resumes when Kafka answers; or set record.key.version")}
	}
	s := cmp.Or(previous, latest)
	r.warn(fmt.Sprintf("keys of topic %s use version %d of subject %.200q, but a restarted relay takes the latest, which moves keys: %.300s",
		to.KeyOf, s.Version, to.Subject, err), "grant Read on the topic, or set record.key.version to the version that its keys have")
	return s, nil
}
