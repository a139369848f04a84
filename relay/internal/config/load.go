package config

import (
	"errors"
	"io"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/internal/base/smallfile"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/text/spelling"
)

// Flag is one key set on the command line.
type Flag struct {
	Name  string // as in problems: "--database-url"
	Key   string // "database.url"
	Value string
}

// Options say what Load reads. The zero value loads the defaults.
type Options struct {
	// File is the YAML file's name; empty: none. "-" reads Stdin.
	File  string
	Stdin io.Reader
	// Environ is the environment as os.Environ gives it.
	Environ []string
	// Flags win over everything; of two for one key the later wins.
	Flags []Flag
	// Hostname is the default of relay.name; empty leaves that empty.
	Hostname string
	// Require lists keys that must be set ("database.url", "kafka.bootstrap.servers").
	Require []string
	// Incomplete validates only the connections and Require, for a configuration that is still being assembled.
	Incomplete bool
	// Offline ignores the database, kafka and kafka_properties_file settings, for a command that connects to nothing.
	Offline bool
	// CheckKafka judges the kafka section, when there is one. Of the errors it joins, those that are
	// Diagnosis with a Thing "kafka.NAME" are shown at the place of that property.
	CheckKafka func(properties map[string]string) error
}

// Loaded is a configuration without problems.
type Loaded struct {
	Config
	// Origins says for each key, by its path, where its value came from; a key that is missing here
	// has its default.
	Origins map[string]Origin
	// Notices are lines for people about what was passed over.
	Notices []string

	stated stated
}

// Load reads the sources, the file below the environment below the flags. Its error is Problems with
// what is wrong (the first 50), or a Diagnosis when there is no file to read.
func Load(o Options) (*Loaded, error) {
	root := &node{kind: kindMapping}
	var problems Problems
	var text []byte
	if o.File != "" {
		var err error
		if text, err = readFile(o); err != nil {
			return nil, err
		}
		if problems = loadFile(root, o.File, text); root.fields == nil && len(problems) > 0 {
			o.Require = nil // what the file sets is not known
		}
	}
	env := environFor(text, root, o.Environ)
	flags, flagProblems := readFlags(o.Flags)
	problems = append(append(problems, env.problems...), flagProblems...)
	for _, a := range append(env.assignments, flags...) {
		problems = append(problems, assign(root, a)...)
	}
	if o.Offline {
		problems = slices.DeleteFunc(problems, func(p Problem) bool { return isConnection(p.Thing) })
	}

	s := sources{Options: o, env: env}
	var l *Loaded
	var found Problems
	if list := root.remove(outboxesKey); list != nil && (list.origin.rank == rankFile || list.kind != kindList || len(list.items) > 0) { // --set outboxes=[] removes it
		l, found = s.loadOutboxes(root, list, problems)
	} else {
		l, found = s.build(root, variant{}, problems)
	}
	if problems = append(problems, found...); len(problems) > 0 {
		return nil, explainLookalikes(problems, text).sorted().capped()
	}
	return l, nil
}

// sources is what all outboxes of a configuration are built from, besides their keys.
type sources struct {
	listNames *[]string // It is complete once the list is loaded.
	Options
	env *environment
}

// variant says which outbox is built.
type variant struct {
	listed bool   // in outboxes
	tenant string // the value of ${tenant}, if it has one
}

// build decodes and checks one outbox. before are the problems of reading the sources, and are not returned.
func (s sources) build(root *node, v variant, before Problems) (*Loaded, Problems) {
	l, d := s.decode(root, v)
	problems := slices.Concat(d.problems, check(l, s.Options, slices.Concat(before, d.problems)))
	for i, p := range problems {
		if hint := d.hints[p.Thing]; hint != "" {
			problems[i].Fix = diagnosis.Say(hint)
		}
	}
	return l, problems
}

func (s sources) decode(root *node, v variant) (*Loaded, *decoder) {
	if s.Offline {
		root = &node{kind: kindMapping, fields: slices.DeleteFunc(slices.Clone(root.fields), func(f field) bool { return isConnection(f.key) })}
	}
	l := &Loaded{Config: Default(), Origins: map[string]Origin{}, Notices: slices.Clone(s.env.notices)}
	if l.listed, l.discovered = v.listed, v.tenant != ""; v.listed {
		l.Relay.Lanes, l.Relay.Flows = listedLanes, 1 // the outboxes themselves send side by side
	}
	d := &decoder{variant: v, origins: l.Origins, environ: s.Environ, hints: map[string]string{}}
	applyPreset(l, root, d)
	d.decode("", root, reflect.ValueOf(&l.Config).Elem())
	l.stated = stated{kafka: maps.Clone(l.Kafka), hasName: l.Relay.Name != "", hasRegistry: l.SchemaRegistry.URL != ""}
	l.mergeKafkaFile(d)
	l.presetDefaults()
	l.inheritRegistry()
	if l.Relay.Name == "" {
		l.Relay.Name = s.Hostname
	}
	if l.Relay.Claim != event.ClaimLanes && !l.Origin("relay.delivery").given() {
		l.Relay.Delivery = AtLeastOnce // Kafka has nothing to fence these relays by
	}
	l.pollIntervalSet, l.lanesSet = l.Origin("relay.poll_interval").given(), l.Origin("relay.lanes").given()
	l.batchSet, l.partitionerSet = l.Origin("relay.batch").given(), l.Origin("record.partitioner").given()
	l.listNames = s.listNames
	l.readPrefix()
	l.Notices = append(l.Notices, d.notices...)
	l.preferURL()
	l.recordCredentialFiles(s.env)
	return l, d
}

func isConnection(path string) bool {
	section, _, _ := strings.Cut(path, ".")
	return section == "database" || section == "kafka" || section == "kafka_properties_file"
}

// preferURL drops a user and a password of a weaker source than that of a URL with its own: a flag wins over
// a variable here too.
func (l *Loaded) preferURL() {
	u, err := parseDatabaseURL(l.Database.URL.Reveal())
	if err != nil || u.User == nil {
		return
	}
	from := l.Origin("database.url")
	if old := l.Origin("database.user"); l.Database.User != "" && u.User.Username() != "" && old.weakerThan(from) {
		l.Database.User = ""
		l.Notices = append(l.Notices, old.String()+": ignored because "+from.Source+" includes a user")
	}
	_, has := u.User.Password()
	if old := l.Origin("database.password"); !l.Database.Password.Empty() && has && old.weakerThan(from) {
		l.Database.Password = Secret{}
		l.Notices = append(l.Notices, old.String()+": ignored because "+from.Source+" includes a password")
	}
}

// Origin returns where the key's value came from.
func (l *Loaded) Origin(path string) Origin {
	if origin, ok := l.Origins[path]; ok {
		return origin
	}
	return Origin{Source: "default"}
}

func stdin(o Options) io.Reader {
	if o.Stdin == nil {
		return strings.NewReader("")
	}
	return o.Stdin
}

func readFile(o Options) ([]byte, error) {
	f := io.NopCloser(stdin(o))
	if o.File != "-" {
		opened, err := os.Open(o.File)
		if err != nil {
			return nil, fileError(o.File, err)
		}
		f = opened
	}
	defer func() { _ = f.Close() }()
	text, err := io.ReadAll(io.LimitReader(smallfile.Text(f), maxYAML+1))
	if err != nil {
		return nil, fileError(o.File, err)
	}
	return text, nil
}

func fileError(name string, err error) error {
	e := diagnosis.Usage.New("configuration file "+name, fileTrouble(err))
	switch {
	case errors.Is(err, os.ErrNotExist):
		e.Kind, e.Fix = diagnosis.NotFound, diagnosis.Say("create one with: ").Run("postrider config init "+shellquote.Operand(name))
	case errors.Is(err, os.ErrPermission):
		e.Kind, e.Fix = diagnosis.Permission, diagnosis.Say("grant this user read access")
	}
	return e
}

func loadFile(root *node, name string, text []byte) Problems {
	if name == "-" {
		name = "stdin"
	}
	r := &reader{source: name, rank: rankFile, places: true}
	n := r.read(text)
	switch n.kind {
	case kindMapping:
		*root = *r.nestDotted(n, fileType, "")
	case kindNull: // an empty file, or one that was reported
	default:
		r.add(n.origin, "", "must contain a mapping of keys, not "+n.kind.String(), diagnosis.Say("see ").Run("postrider config init"))
	}
	return r.problems
}

func readFlags(flags []Flag) (out []assignment, problems Problems) {
	for _, f := range flags {
		shown, origin := showKey(f.Key), Origin{Source: f.Name, rank: rankFlag}
		if name, repeats := strings.CutSuffix(f.Name, f.Key); repeats {
			origin.Source = name + shown // the key may be a value in the wrong place here too
		}
		k, ok := findKey(f.Key)
		if !ok {
			p := ProblemAt(origin, shown, "unknown key", nil)
			if near := nearestPath(f.Key); near != "" {
				p.Fix = diagnosis.Say("did you mean " + near + "?")
			} else {
				p.Fix = diagnosis.Say("`postrider config init --annotated` lists the keys")
			}
			problems = append(problems, p)
			continue
		}
		out = append(out, assignment{key: k, value: f.Value, origin: origin})
	}
	return out, problems
}

// nearestPath looks among all whole paths, then for a key of the same name in another section.
func nearestPath(path string) string {
	paths := make([]string, len(allKeys))
	for i, k := range allKeys {
		paths[i] = k.String()
	}
	if near := spelling.Nearest(path, paths); near != "" {
		return near
	}
	return nearestKey("", path[strings.LastIndex(path, ".")+1:], nil)
}

// assign puts a variable's or flag's value into the tree: single values as they are, mappings and
// lists read as YAML.
func assign(root *node, a assignment) (problems Problems) {
	value := &node{kind: kindScalar, origin: a.origin, text: withoutLineEnd(a.value)}
	if !a.key.single() || commaSeparated(a.key.String()) && strings.HasPrefix(a.value, "[") {
		r := &reader{source: a.origin.Source, rank: a.origin.rank}
		if value = r.nestDotted(r.read([]byte(a.value)), a.key.typ, a.key.String()); len(r.problems) > 0 {
			for _, p := range r.problems {
				p.Thing = strings.TrimSuffix(join(a.key.String(), strings.TrimPrefix(p.Thing, a.key.String()+".")), ".")
				problems = append(problems, p)
			}
			return problems
		}
		switch {
		case value.kind != kindNull:
		case a.key.typ.Kind() == reflect.Slice:
			value.kind = kindList // an empty one, which replaces that of a weaker place
		default:
			return nil
		}
	}
	for _, old := range root.set(a.key.path, value) {
		problems = append(problems, ProblemAt(old.origin, a.key.path[0], "must be a mapping of keys, not "+old.kind.String(), nil))
	}
	return problems
}

// applyPreset starts the outbox section from the preset that the sources name; an unknown name is
// left to check.
func applyPreset(l *Loaded, root *node, d *decoder) {
	outbox := root.get("outbox")
	if outbox == nil {
		return
	}
	named := outbox.get("preset")
	if named == nil || named.kind != kindScalar {
		return
	}
	name, _ := d.expand("outbox.preset", named)
	p, ok := mapping.Presets[name]
	if !ok {
		return
	}
	l.Outbox.startFrom(p)
	origins := map[string]Origin{}
	for _, k := range allKeys {
		if path := k.String(); path == "outbox.table" || path == "outbox.on_sent" || optional(path) {
			origins[path] = Origin{Source: "preset " + name, rank: rankPreset}
		}
	}
	maps.Copy(l.Origins, origins)
}
