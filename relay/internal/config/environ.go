package config

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/text/reload"
	"github.com/postrider/postrider/relay/internal/text/spelling"
)

const environPrefix = "POSTRIDER_"

// assignment is one key set by a variable or a flag.
type assignment struct {
	key    key
	value  string
	origin Origin
}

// environment sorts the process's variables into assignments, problems and notices.
type environment struct {
	values      map[string]string
	assignments []assignment
	problems    Problems
	notices     []string
}

func readEnviron(environ []string) *environment {
	e := &environment{values: map[string]string{}}
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		// An empty variable is as good as none: that is what ${X:-} in a compose file gives.
		if strings.HasPrefix(name, environPrefix) && value != "" {
			e.values[name] = value
		} else if name == property(hostCheck).variable() {
			e.notices = append(e.notices, name+": empty variables are ignored; to disable the host name check, set it to none")
		}
	}
	known := map[string]key{}
	for _, k := range allKeys {
		known[k.variable()] = k
	}
	names := make([]string, 0, len(e.values))
	for name := range e.values {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		e.sort(name, known)
	}
	// Whole sections first, so that a variable for one key within wins.
	slices.SortStableFunc(e.assignments, func(a, b assignment) int {
		return cmp.Compare(len(a.key.path), len(b.key.path))
	})
	return e
}

func (e *environment) origin(name string) Origin { return Origin{Source: name, rank: rankEnviron} }

func (e *environment) bad(name, key, reason, next string) {
	e.problems = append(e.problems, Problem{Where: e.origin(name), Key: key, Reason: reason, Next: next})
}

// sort decides what one variable is.
func (e *environment) sort(name string, known map[string]key) {
	k, isKey := known[name]
	prop, isProp := strings.CutPrefix(name, environPrefix+"KAFKA_")
	base, isFile := strings.CutSuffix(name, "_FILE")
	switch {
	case isKey && len(k.path) == 1 && !k.single() && !reservesVariables(k) && !yamlCollection.MatchString(e.values[name]):
		e.unknown(name, known)
	case isKey:
		e.assign(name, k)
	case name == allowCascade:
		e.allowCascade(known[environPrefix+"OUTBOX_CASCADE"])
	case foreign(name, e.values[name]):
	case isFile && known[base].secret():
		e.fromFile(name, base, known[base])
	case isProp && isFile:
		e.fromFile(name, base, property(propertyName(strings.TrimSuffix(prop, "_FILE"))))
	case isProp:
		e.assign(name, property(propertyName(prop)))
	case isFile && known[base].path != nil && reservesVariables(known[base]):
		e.bad(name, known[base].String(), "only secrets are read from files", "set "+base)
	default:
		e.unknown(name, known)
	}
}

// allowCascade lists the tables whose deletes may cascade. Releases without outbox.cascade reject that key but ignore
// this variable, so it can stay set through a rolling upgrade or a rollback.
const allowCascade = environPrefix + "ALLOW_CASCADE"

func (e *environment) allowCascade(k key) {
	for table := range strings.SplitSeq(e.values[allowCascade], ",") {
		switch strings.TrimSpace(table) {
		case "outbox":
			e.assignments = append(e.assignments, assignment{key: k, value: "allow", origin: e.origin(allowCascade)})
		case "inbox": // The inbox commands have no configuration keys.
		default:
			e.notices = append(e.notices, allowCascade+": ignored a value that is neither outbox nor inbox")
		}
	}
}

func (e *environment) assign(name string, k key) {
	if _, both := e.values[name+"_FILE"]; both && k.secret() {
		e.bad(name+"_FILE", k.String(), "conflicts with "+name, "set one of them")
		return
	}
	e.assignments = append(e.assignments, assignment{key: k, value: e.values[name], origin: e.origin(name)})
}

// fromFile reads a secret from the file that a variable names.
func (e *environment) fromFile(name, base string, k key) {
	if _, both := e.values[base]; both {
		return // reported by assign
	}
	value, reason := readSecret(e.values[name])
	if reason != "" {
		// The variable's value is not repeated: it may be the secret itself, put into the wrong one.
		e.bad(name, k.String(), "the file "+reason, "")
		return
	}
	e.assignments = append(e.assignments, assignment{key: k, value: value, origin: e.origin(name)})
}

const maxSecret = 256 << 10

// readSecret returns a file's content.
func readSecret(path string) (value, reason string) {
	data, err := reload.File(path)
	if info, _ := os.Stat(path); len(data) > maxSecret || info != nil && info.Size() > maxSecret {
		return "", "is larger than 256 KiB"
	}
	if err != nil {
		return "", fileTrouble(err)
	}
	if value = string(data); withoutLineEnd(value) == "" {
		return "", "is empty"
	}
	return value, ""
}

// fileTrouble says why a file cannot be read, without its name.
func fileTrouble(err error) string {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "does not exist"
	case errors.Is(err, fs.ErrPermission):
		return "is not readable: permission denied"
	default:
		return "cannot be read"
	}
}

func propertyName(variable string) string {
	return strings.ReplaceAll(strings.ToLower(variable), "_", ".")
}

// Kubernetes describes every Service of the namespace in variables named after it: a Service called
// postrider, or postrider-relay, gives names that look like ours.
var (
	serviceName  = regexp.MustCompile(`_SERVICE_(HOST|PORT(_[A-Z0-9_]+)?)$|_PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?$`)
	serviceValue = regexp.MustCompile(`^(tcp|udp|sctp)://`)
)

// foreign says whether a variable has our prefix but another purpose.
func foreign(name, value string) bool {
	rest := strings.TrimPrefix(name, environPrefix)
	return rest == "CONFIG" || // names the file; the command line reads it
		strings.HasPrefix(rest, "TEST_") || strings.HasPrefix(rest, "DEV_") ||
		serviceName.MatchString(name) ||
		(strings.HasSuffix(name, "_PORT") && serviceValue.MatchString(value))
}

// unknown reports a variable that looks like a key. Any other is noticed and left alone: it may belong to something else.
func (e *environment) unknown(name string, known map[string]key) {
	names := slices.Sorted(maps.Keys(known))
	names = slices.DeleteFunc(names, func(n string) bool { return known[n].String() == "http.auth" }) // close to HTTP_PORT
	meant := slices.ContainsFunc(allKeys, func(k key) bool { return reservesVariables(k) && resembles(name, k) })
	switch near := Nearest(name, names); {
	case !meant && !strings.Contains(e.values[name], "event_type"): // field rules must not be lost, whatever their name
		notice := name + ": not a setting, ignored"
		if near != "" && near != name && !reservesVariables(known[near]) {
			notice += "; did you mean " + near + "?"
		}
		e.notices = append(e.notices, notice)
	case near != "":
		e.bad(name, "", "unknown variable", "did you mean "+near+"?")
	default:
		e.bad(name, "", "unknown variable", "`postrider config init --annotated` lists the keys; variable names are "+environPrefix+" plus the key in upper case with underscores")
	}
}

// reservesVariables reports whether a variable that resembles k is an error. The list must not grow, because a new
// section would then stop deployments whose variables were ignored before.
func reservesVariables(k key) bool {
	return slices.Contains([]string{"database", "kafka", "kafka_properties_file", "outbox", "outboxes", "routes", "topic",
		"record", "catalog", "protect", "relay", "retention", "http", "log", "tracing"}, k.path[0])
}

// yamlCollection tells the value of a whole section from another tool's name or URL.
var yamlCollection = regexp.MustCompile(`^\s*[{\[-]|:\s`)

// resembles reports whether a variable may be a misspelling of k. For most sections the first word decides. Those
// added after the first release must not claim names that deployments already use, such as PROJECT_ID or
// CATALOG_URL, so the rest of the name must resemble a key too.
func resembles(name string, k key) bool {
	first, rest, _ := strings.Cut(strings.TrimPrefix(name, environPrefix), "_")
	section, setting, _ := strings.Cut(strings.TrimPrefix(k.variable(), environPrefix), "_")
	near := func(a, b string) bool { return Nearest(a, []string{b}) != "" }
	edits := spelling.Distance(name, k.variable())
	if setting != "" && edits <= 1 {
		return true
	}
	switch section {
	case "RETENTION", "TRACING":
		if first == section { // reserved from the start
			return true
		}
	case "CATALOG", "PROTECT":
	default:
		return near(first, section) || setting != "" && edits <= 2
	}
	return setting != "" && rest != "" && (near(first, section) || strings.HasPrefix(first, section)) &&
		(near(rest, setting) || strings.HasPrefix(rest, setting) || first == section && strings.Contains(setting, rest))
}
