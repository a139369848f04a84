package config

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/text/hostpattern"
	"github.com/postrider/postrider/relay/internal/text/javaprops"
	"github.com/postrider/postrider/relay/internal/text/spelling"
)

// checker judges values that could be read: alone, then against each other.
type checker struct {
	*Loaded
	problems Problems
	unread   map[string]bool // keys that were reported already
	offline  bool            // The Kafka properties, which may name the schema registry, were not read.
}

// check returns what is wrong with the values of l; before are the problems of reading them.
func check(l *Loaded, o Options, before Problems) Problems {
	c := &checker{Loaded: l, unread: map[string]bool{}, offline: o.Offline}
	for _, p := range before {
		c.unread[p.Thing] = true
	}
	c.masks()
	c.database()
	c.kafka(o.CheckKafka)
	if o.Incomplete {
		c.required(o.Require)
		return c.problems
	}
	c.outbox()
	c.columns()
	c.states()
	c.templates()
	c.record()
	c.fieldRules()
	c.sharedProtection()
	c.relay()
	c.retry()
	c.claims()
	c.retention()
	c.consumers()
	c.output()
	c.console()
	c.tracing()
	c.required(o.Require)
	return c.problems
}

// bad reports a key at the place its value came from, once.
func (c *checker) bad(path, reason string, next diagnosis.Text) {
	if c.unread[path] {
		return
	}
	where := c.Origin(path)
	if !where.given() {
		where = Origin{}
	}
	c.problems = append(c.problems, ProblemAt(where, path, reason, next))
}

// choice rejects a value that is not one of known.
func (c *checker) choice(path, value string, known []string) {
	if slices.Contains(known, value) {
		return
	}
	last := len(known) - 1
	next := "use " + known[last]
	if last > 0 {
		next = "use " + strings.Join(known[:last], ", ") + " or " + known[last]
	}
	if near := spelling.Nearest(value, known); near != "" && near != value {
		next = "did you mean " + near + "?"
	}
	c.bad(path, show(value)+" is not recognized", diagnosis.Say(next))
}

func within[T int | float64 | Size](c *checker, path string, value, low, high T) {
	if value < low || value > high {
		c.bad(path, fmt.Sprintf("%v is out of range", value), diagnosis.Say(fmt.Sprintf("use %v to %v", low, high)))
	}
}

func (c *checker) duration(path string, value, low, high time.Duration) {
	if value < low || value > high {
		c.bad(path, formatDuration(value)+" is out of range", diagnosis.Say("use "+formatDuration(low)+" to "+formatDuration(high)))
	}
}

// masks finds secrets that were lost when a printed configuration became a file.
func (c *checker) masks() {
	secrets := map[string]Secret{"database.password": c.Database.Password, "schema_registry.password": c.SchemaRegistry.Password,
		"schema_registry.token": c.SchemaRegistry.Token}
	for name, value := range c.Kafka {
		secrets[join("kafka", showKey(name))] = value
	}
	for path, value := range secrets {
		if value.Reveal() == masked {
			c.bad(path, "is the redacted value from `postrider config print`", diagnosis.Say("set the real secret"))
		}
	}
}

func (c *checker) database() {
	if _, err := hostpattern.Parse(c.Database.KnownAddresses); err != nil {
		c.bad("database.known_addresses", err.Error(), diagnosis.Say(`list production's hosts, such as [db2:5432, "*.prod.internal"]`))
	}
	url := c.Database.URL.Reveal()
	if url == "" {
		return
	}
	u, err := parseDatabaseURL(url)
	if err != nil {
		cause, remedy := diagnosis.Split(err)
		c.bad("database.url", cause, remedy)
		return
	}
	_, notices, _ := dburl.Normalize(url)
	for _, notice := range notices {
		c.Notices = append(c.Notices, "database.url: "+notice)
	}
	if u.Scheme == "sqlite" {
		for path, set := range map[string]bool{"database.user": c.Database.User != "", "database.password": !c.Database.Password.Empty()} {
			if set {
				c.bad(path, "SQLite has no users", diagnosis.Say("remove it"))
			}
		}
	}
	if !c.Database.Password.Empty() && c.Database.User == "" && u.User.Username() == "" && u.Scheme != "sqlite" {
		c.bad("database.password", "has no user", diagnosis.Say("set database.user, or add the user to database.url"))
	}
}

// kafka hands the properties to those who know them and puts their errors in place.
func (c *checker) kafka(judge func(map[string]string) error) {
	if judge == nil || len(c.Kafka) == 0 {
		return
	}
	for _, err := range flatten(judge(c.Kafka.Reveal())) {
		var setup *diagnosis.Diagnosis
		if errors.As(err, &setup) && strings.HasPrefix(setup.Thing, "kafka.") {
			if setup.Thing == "kafka.bootstrap.servers" && c.Kafka["bootstrap.servers"].Empty() {
				continue // whether it is needed, required decides
			}
			name, fix := strings.TrimPrefix(setup.Thing, "kafka."), setup.Fix
			if origin := c.Origin(join("kafka", showKey(name))); origin.rank == rankProperties {
				if fix.String() == javaprops.UnrelatedKeyFix {
					text := "not a Kafka client property, ignored"
					if name == "partitioner" {
						text = c.ignoredPartitioner(c.Kafka[name].Reveal())
					}
					c.Notices = append(c.Notices, origin.String()+": "+name+": "+text)
					delete(c.Kafka, name)
					continue
				}
				if strings.IndexAny(c.Kafka[name].Reveal(), `"'`) == 0 {
					fix = diagnosis.Say("remove the quotes, which are part of the value in a properties file")
				}
				fix = fix.Or(diagnosis.Say("a value in the kafka section overrides the file"))
			}
			if meant := kafkaSynonyms[spelling.Plain(name)]; meant != "" {
				fix = diagnosis.Say("did you mean " + meant + "?")
			}
			c.bad(join("kafka", showKey(name)), setup.Reason, fix)
			continue
		}
		c.bad("kafka", err.Error(), nil)
	}
}

// flatten opens joined errors.
func flatten(err error) []error {
	if err == nil {
		return nil
	}
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return []error{err}
	}
	var out []error
	for _, e := range joined.Unwrap() {
		out = append(out, flatten(e)...)
	}
	return out
}

func (c *checker) outbox() {
	c.choice("outbox.preset", c.Outbox.Preset, Presets())
	if reason := topicTrouble(c.Outbox.Name); reason != "" {
		c.bad("outbox.name", "must be usable in a topic name: "+reason, nil)
	} else if len(c.Outbox.Name) > 200 {
		c.bad("outbox.name", "is longer than 200 characters", nil)
	}
	if _, err := outbox.SplitTable(c.Outbox.Table); err != nil {
		c.bad("outbox.table", err.Error(), nil)
	}
	if zone := c.Outbox.TimeZone; zone != "" {
		if _, err := time.LoadLocation(zone); err != nil || zone == "Local" {
			c.bad("outbox.time_zone", show(zone)+" is not an IANA time zone", diagnosis.Say("use a value such as UTC or Asia/Shanghai"))
		}
	}
	c.scheduleMargin()
}

// topicTrouble says why a name cannot be a topic, by the rule that the relay goes by, or "".
func topicTrouble(name string) string {
	t, err := record.ParseTemplate(name)
	if err != nil {
		return err.Error()
	}
	letter := "a" // stands for whatever the event will bring
	sample := &event.Event{AggregateType: letter, AggregateID: letter, Type: letter, Key: &letter}
	if _, failure := (&record.Router{Default: t}).Route(sample); failure != nil {
		return failure.Text
	}
	return ""
}

func (c *checker) record() {
	c.choice("record.profile", c.Record.Profile, []string{record.ProfilePostrider, record.ProfileDebezium, record.ProfileCloudEventsBinary, record.ProfileCloudEventsStructured})
	c.cloudEvents()
	c.choice("record.envelope", string(c.Record.Envelope), []string{string(record.EnvelopeNone), string(record.EnvelopeJSON), string(record.EnvelopeEventuate)})
	c.partitioner()
	c.choice("record.empty_payload", c.Record.EmptyPayload, []string{"keep", "tombstone"})
	c.choice("record.json", c.Record.JSON, []string{"auto", "keep", "compact"})
	c.addedHeaders()
	if c.Record.ContentType == "" {
		c.bad("record.content_type", "is empty", diagnosis.Say("use a value such as "+record.DefaultContentType))
	}
	c.deniedHeaders()
	c.formats()
}

func (c *checker) output() {
	c.choice("log.level", c.Log.Level, []string{"debug", "info", "warn", "error"})
	c.choice("log.format", c.Log.Format, []string{"auto", "json", "text"})
	if c.HTTP.Listen == Off {
		return
	}
	_, port, err := net.SplitHostPort(c.HTTP.Listen)
	n, numErr := strconv.Atoi(port)
	if err != nil || numErr != nil || n < 0 || n > 65535 {
		c.bad("http.listen", show(c.HTTP.Listen)+" is not an address", diagnosis.Say("use host:port, for example 127.0.0.1:8080 or :8080, or off"))
	}
}

// required reports keys that the command at hand cannot do without.
func (c *checker) required(paths []string) {
	for _, path := range paths {
		name, isProperty := strings.CutPrefix(path, "kafka.")
		missing := false
		switch {
		case isProperty:
			missing = c.Kafka[name].Empty()
		case path == "database.url":
			missing = c.Database.URL.Empty()
		}
		if k, ok := findKey(path); missing && ok && !c.unread["kafka"] && !c.unread["kafka_properties_file"] && !c.unread["database"] {
			c.bad(path, "is not set", diagnosis.Say("set it in the file, as "+k.variable()+" or with --set "+path+"=…"))
		}
	}
}
