package format

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/format/registry"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/record"
)

// subject is a template, split at ${topic}.
type subject []record.Template

func newSubject(text string) (s subject) {
	for part := range strings.SplitSeq(text, "${topic}") {
		s = append(s, record.MustTemplate(part))
	}
	return s
}

func (s subject) expand(e *event.Event, topic string) (name string) {
	for i, part := range s {
		if i > 0 {
			name += topic
		}
		name += part.Expand(e)
	}
	return name
}

// needsEvent reports whether the name depends on more than the topic.
func (s subject) needsEvent() bool {
	return slices.ContainsFunc(s, func(part record.Template) bool {
		_, static := part.Static()
		return !static && part.String() != ""
	})
}

func usesRegistry(format string) bool { return registered(format) || format == formatConnectAvro }

func schemaKind(format string) sr.SchemaType {
	if format == formatJSONSchema {
		return sr.TypeJSON
	}
	return sr.TypeAvro
}

func (c *Converter) keyTarget(e *event.Event, topic string) registry.Target {
	return registry.Target{Subject: c.keySubject.expand(e, topic), Kind: schemaKind(c.record.Key.Format), KeyOf: topic}
}

func (c *Converter) valueTarget(e *event.Event, topic string) registry.Target {
	return registry.Target{Subject: c.valueSubject.expand(e, topic), Kind: schemaKind(c.record.Value.Format), EventType: e.Type}
}

// CheckRegistry returns what would stop the events of the configured topics and those like the sampled ones. It needs
// no database, and registers nothing.
func CheckRegistry(ctx context.Context, cfg *config.Config, kafka *cluster.Access, sample []event.EventRow, warn func(problem string, remedy diagnosis.Text)) (failures []*event.Failure, _ error) {
	if !usesRegistry(cfg.Record.Key.Format) && !usesRegistry(cfg.Record.Value.Format) {
		return nil, nil
	}
	schemas, err := registry.New(cfg, registry.Options{LastKey: keyReader{kafka}.last, DryRun: true, Warn: warn})
	if err != nil {
		return nil, err
	}
	c := &Converter{record: cfg.Record, keySubject: newSubject(cfg.Record.Key.Subject), valueSubject: newSubject(cfg.Record.Value.Subject)}
	asked := false
	check := func(format string, to registry.Target, known bool) {
		if known && usesRegistry(format) && ctx.Err() == nil {
			failures, asked = append(failures, schemas.Check(to, format == formatConnectAvro)), true
		}
	}
	checkTopic := func(e *event.Event, topic string, sampled bool) {
		check(c.record.Key.Format, c.keyTarget(e, topic), sampled || !c.keySubject.needsEvent())
		check(c.record.Value.Format, c.valueTarget(e, topic), sampled || !c.valueSubject.needsEvent())
	}
	router := cfg.Router()
	for _, route := range append(slices.Clip(router.Routes), record.Route{Topic: router.Default}) {
		if topic, static := route.Topic.Static(); static && topic != "" {
			if router.Rename != nil {
				topic = router.Rename(topic)
			}
			checkTopic(new(event.Event), topic, false)
		}
	}
	for i := range sample {
		if to, failure := router.Route(&sample[i].Event); failure == nil && !sample[i].Discarded {
			checkTopic(&sample[i].Event, to.Topic, true)
		}
	}
	if !asked {
		failures = append(failures, schemas.Reach(ctx))
	}
	return slices.DeleteFunc(failures, func(f *event.Failure) bool { return f == nil }), ctx.Err()
}
