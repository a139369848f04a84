// Package registry frames keys and values in the Confluent wire format, with schemas from a schema registry.
package registry

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/kafkaauth"
	"github.com/postrider/postrider/relay/internal/text/reload"
)

const (
	requestTimeout = 10 * time.Second
	headerSize     = 5
)

// Options configures New.
type Options struct {
	// DryRun is for commands that publish nothing. No schema is ever registered.
	DryRun bool
	// Warn, if set, is called once for each problem that stops no event.
	Warn func(problem string, remedy diagnosis.Text)
	// LastKey returns the newest key of a topic that accept takes, or nil. It wraps ErrUnreadable if trying again
	// would not help.
	LastKey func(ctx context.Context, topic string, accept func(key []byte) bool) ([]byte, error)
}

// Registry is safe for concurrent use.
type Registry struct {
	o          Options
	client     *sr.Client
	transport  *reload.Transport
	login      *login
	grace      time.Duration
	register   bool
	keyVersion int

	subjects   cache[string, *lookup]
	derived    cache[derivedKey, *lookup]
	byID       cache[idKey, *lookup]
	versions   cache[versionKey, *schema]
	keys       cache[keyTopic, keyChoice]
	eventTypes cache[subjectType, bool] // for which the subject has been fetched
	rechecked  cache[string, time.Time] // by subject
	warned     cache[string, bool]

	asking sync.Mutex // held during a request, and guards outage
	outage *lookup
}

// New reads the TLS files and contacts nothing.
func New(cfg *config.Config, o Options) (*Registry, error) {
	c := &cfg.SchemaRegistry
	login, err := newLogin(cfg)
	if err != nil {
		return nil, err
	}
	client, err := sr.NewClient(sr.URLs(strings.Fields(strings.ReplaceAll(c.URL, ",", " "))...), sr.UserAgent("postrider"),
		sr.HTTPClient(&http.Client{Transport: login, Timeout: requestTimeout / 2}), sr.PreReq(login.authorize))
	return &Registry{o: o, client: client, transport: login.next, login: login, grace: cfg.Relay.UnknownTopicGrace,
		register: c.NewSchemas == "register", keyVersion: cfg.Record.Key.Version}, err
}

func (r *Registry) warn(problem, remedy string) {
	if r.o.Warn != nil && !r.warned.get(problem) {
		r.o.Warn(problem, diagnosis.Say(remedy))
	}
	r.warned.put(problem, true)
}

// Framed reports whether a value is in the wire format already. No JSON starts with a zero byte.
func Framed(value []byte) bool { return len(value) >= headerSize && value[0] == 0 }

// schemaID returns the id in a framed value, or 0.
func schemaID(value []byte) int {
	if !Framed(value) {
		return 0
	}
	return int(binary.BigEndian.Uint32(value[1:]))
}

func frame(id, size int) []byte {
	return binary.BigEndian.AppendUint32(make([]byte, 1, headerSize+size+16), uint32(id))
}

const codeUnavailable = "SCHEMA_REGISTRY_UNAVAILABLE"

// notFound tells a missing subject from a URL that leads to no registry.
func notFound(err error) bool {
	e, ok := errors.AsType[*sr.ResponseError](err)
	return ok && e.ErrorCode/100 == http.StatusNotFound
}

// failed classifies the error of a request. Only an answer about the subject or the schema is an event's fault.
func (r *Registry) failed(subject string, err error) *event.Failure {
	f := &event.Failure{Class: event.ClassUnavailable, Code: codeUnavailable, Text: fmt.Sprintf("schema registry: %.300s", err),
		Hint: diagnosis.Say("publishing resumes when the registry answers; check schema_registry.url")}
	e, answered := errors.AsType[*sr.ResponseError](err)
	if _, noToken := errors.AsType[*kafkaauth.Error](err); noToken {
		f.Hint = diagnosis.Say("check bearer.auth.issuer.endpoint.url and the client id, secret and scope")
	}
	if !answered {
		return f
	}
	if ref, ok := errors.AsType[*referenceError](err); ok {
		if notFound(err) {
			return r.missing(subject, fmt.Sprintf("refers to version %d of subject %.200q, which is not registered", ref.number, ref.subject))
		}
		subject = ref.subject
	}
	f.Text = fmt.Sprintf("schema registry: subject %.200q: HTTP %d: %.300q", subject, e.StatusCode, e.Message)
	switch {
	case e.StatusCode == http.StatusUnauthorized || e.StatusCode == http.StatusForbidden:
		f.Code, f.Hint = "SCHEMA_REGISTRY_DENIED", diagnosis.Say(r.login.deniedHint())
	case notFound(err):
		return r.missing(subject, "is not registered")
	case e.StatusCode == http.StatusConflict || e.StatusCode == http.StatusUnprocessableEntity:
		f.Class, f.Code = event.ClassPermanent, "SCHEMA_REJECTED"
		f.Hint = diagnosis.Say("correct the payload or the subject's compatibility setting, then run ").Run("postrider events retry EVENT_ID")
	}
	return f
}

const codeNotFound = "SCHEMA_NOT_FOUND"

func (r *Registry) missing(subject, reason string) *event.Failure {
	return r.unusable(subject, reason, "register the schema")
}

// unusable waits like a missing topic, since a schema may be deployed just after its service.
func (r *Registry) unusable(subject, reason, remedy string) *event.Failure {
	about := fmt.Sprintf("subject %.200q", subject)
	return &event.Failure{Class: event.ClassPermanent, Code: codeNotFound, Grace: r.grace,
		Text: about + " " + reason, Hint: diagnosis.Say(remedy + ", then run ").Run("postrider events retry --status DEAD --error " + shellquote.Word(codeNotFound+": "+about))}
}

// Reach checks the address and the credentials, for when no subject is known.
func (r *Registry) Reach(ctx context.Context) *event.Failure {
	defer r.transport.CloseIdleConnections()
	_, err := r.client.Subjects(ctx)
	if e, ok := errors.AsType[*sr.ResponseError](err); err == nil || ok && e.StatusCode == http.StatusForbidden { // The relay need not list subjects.
		return nil
	}
	return r.failed("*", err)
}
