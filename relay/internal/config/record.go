package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/decode/cloudevents"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/text/credential"
	"github.com/postrider/postrider/relay/internal/text/profile"
)

// Header is a header added to every record.
type Header struct {
	Name   string
	Value  string // template
	Column string // instead of Value
}

// Encoder returns the record format as the relay takes it. It panics on a template that Load would reject.
// If protect.rules is set, the encoder rejects every payload until the caller replaces its Transform. The same holds
// for Convert if the record settings name a format or a column.
func (c *Config) Encoder() record.Encoder {
	r := &c.Record
	e := record.Encoder{
		Profile: r.Profile, Envelope: r.Envelope, ContentType: r.ContentType,
		DenyHeaders: r.Headers.Deny, AllowHeaders: r.Headers.Allow,
		TombstoneOnEmpty: r.EmptyPayload == "tombstone", CompactJSON: r.JSON == "compact",
		Source: cmp.Or(r.Source, "/"+c.Outbox.Name),
	}
	for _, h := range r.Headers.Add {
		e.AddHeaders = append(e.AddHeaders, record.HeaderTemplate{Name: h.Name, Value: record.MustTemplate(h.Value)})
	}
	if len(c.Protect.Rules) > 0 {
		e.Transform = rulesNotLoaded
	}
	if r.converts() {
		e.Convert = notConverted
	}
	return e
}

// debeziumDefaults sets the keys that the debezium preset and profile imply, unless the user has set them.
func (l *Loaded) debeziumDefaults() {
	source := "profile debezium"
	imply := func(path string, field *string, value string) {
		if !l.Origin(path).given() {
			*field, l.Origins[path] = value, Origin{Source: source, rank: rankPreset}
		}
	}
	if l.Outbox.Preset == debeziumPreset {
		source = "preset debezium"
		imply("relay.source", &l.Relay.Source, "tail")
		imply("relay.after_send", &l.Relay.AfterSend, "leave")
		imply("record.profile", &l.Record.Profile, record.ProfileDebezium)
	}
	if l.Outbox.Preset == debeziumPreset || l.Record.Profile == record.ProfileDebezium {
		imply("topic", &l.Topic, "outbox.event.${aggregate_type}")
	}
}

func (c *checker) deniedHeaders() {
	for i, name := range c.Record.Headers.Deny {
		switch path := fmt.Sprintf("record.headers.deny[%d]", i); {
		case strings.TrimSpace(name) == "":
			c.bad(path, "is empty", diagnosis.Say("name a header"))
		case credential.OtherSyntax(name):
			c.bad(path, show(name)+" is not a supported pattern", diagnosis.Say(`use * for any text and ? for one character, as in "x-*-key"`))
		}
	}
	c.Record.Headers.Deny = credential.Expand(c.Record.Headers.Deny)
	for i, name := range c.Record.Headers.Allow {
		if strings.TrimSpace(name) == "" || strings.ContainsAny(name, "*?,") {
			c.bad(fmt.Sprintf("record.headers.allow[%d]", i), show(name)+" is not the name of one header", diagnosis.Say("list each header by its whole name"))
		}
	}
}

func (c *checker) addedHeaders() {
	taken := slices.DeleteFunc(profile.Headers(c.Record.Profile), func(name string) bool { return slices.Contains(c.Record.Headers.Omit, name) })
	for i, h := range c.Record.Headers.Add {
		path := fmt.Sprintf("record.headers.add[%d]", i)
		switch {
		case h.Name == "":
			c.bad(path, "has no name", diagnosis.Say(`use {name: eventType, value: "${event_type}"}`))
		case h.Column != "" && h.Value != "":
			c.bad(path, "has both a value and a column", diagnosis.Say("remove one of them"))
		case h.Column == "" && slices.Contains(taken, h.Name): // a column may repeat a name, as in Debezium
			c.bad(path+".name", "the record already has the header "+show(h.Name), diagnosis.Say("use another name"))
		}
		taken = append(taken, h.Name)
		c.template(path+".value", h.Value, false)
	}
}

func (c *checker) cloudEvents() {
	r := &c.Record
	if r.Profile != record.ProfileCloudEventsBinary && r.Profile != record.ProfileCloudEventsStructured {
		return
	}
	if r.Envelope != record.EnvelopeNone {
		c.bad("record.envelope", "cannot be combined with record.profile: "+r.Profile, diagnosis.Say("use none"))
	}
	if err := cloudevents.Check("source", r.Source); r.Source != "" && err != nil {
		c.bad("record.source", err.Error(), diagnosis.Say("use a value such as /orders or urn:shop:orders"))
	} else {
		c.portableAttribute("record.source", "source", r.Source)
	}
	if err := cloudevents.Check("datacontenttype", r.ContentType); r.ContentType != "" && err != nil {
		c.bad("record.content_type", err.Error(), diagnosis.Say("use a value such as "+record.DefaultContentType))
	}
	sample := &event.Event{ID: "a", AggregateType: "a", AggregateID: "a", Type: "a", Key: new("a")}
	for i, h := range r.Headers.Add {
		name, ok := cloudevents.Attribute(h.Name)
		value, err := record.ParseTemplate(h.Value)
		if !ok || err != nil { // addedHeaders reports a bad template
			continue
		}
		path := fmt.Sprintf("record.headers.add[%d]", i)
		if cloudevents.Reserved(name) {
			c.bad(path, show(h.Name)+" is set by the relay", diagnosis.Say("remove it"))
		} else if err := cloudevents.Check(name, value.Expand(sample)); err != nil {
			c.bad(path, show(h.Name)+" "+err.Error(), diagnosis.Say("correct or remove it"))
		} else if text, static := value.Static(); static {
			c.portableAttribute(path, name, text)
		}
	}
}

func (c *checker) portableAttribute(path, name, value string) {
	if normal, _ := cloudevents.Normalize(name, value); normal != value {
		c.Notices = append(c.Notices, path+": Java's CloudEvents SDK cannot read records with this "+name+"; correct it if any consumer uses that SDK")
	}
}
