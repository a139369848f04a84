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
	"unicode/utf8"

	"github.com/postrider/postrider/internal/base/diagnosis"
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
	e.problems = append(e.problems, ProblemAt(e.origin(name), key, reason, diagnosis.Say(next)))
}

// sort decides what one variable is.
func (e *environment) sort(name string, known map[string]key) {
	k, isKey := known[name]
	prop, isProp := strings.CutPrefix(name, environPrefix+"KAFKA_")
	base, isFile := strings.CutSuffix(name, "_FILE")
	switch {
	case isKey:
		e.assign(name, k)
	case foreign(name, e.values[name]):
	case isFile && known[base].secret():
		e.fromFile(name, base, known[base])
	case isProp && isFile:
		e.fromFile(name, base, property(propertyName(strings.TrimSuffix(prop, "_FILE"))))
	case isProp:
		e.assign(name, property(propertyName(prop)))
	case isFile && known[base].path != nil:
		e.bad(name, known[base].String(), "only secrets are read from files", "set "+base)
	default:
		e.unknown(name, known)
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

// readSecret returns the content of a file that holds one value.
func readSecret(path string) (value, reason string) {
	if value, reason = readSmall(path); !utf8.ValidString(value) {
		return "", "is not UTF-8 text; save it as UTF-8"
	}
	return value, reason
}

func readSmall(path string) (value, reason string) {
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

// unknown reports a variable that looks like a setting. Any other gets a notice, since it may belong to another program.
func (e *environment) unknown(name string, known map[string]key) {
	rest := strings.TrimPrefix(name, environPrefix)
	first, _, _ := strings.Cut(rest, "_")
	var names []string
	meant := spelling.Nearest(first, []string{"KAFKA"}) != "" // Its properties are not among the keys.
	for _, variable := range slices.Sorted(maps.Keys(known)) {
		if meant = meant || strings.HasPrefix(name, variable+"_"); known[variable].String() != "http.auth" { // close to HTTP_PORT
			names = append(names, strings.TrimPrefix(variable, environPrefix))
		}
	}
	near, next := spelling.Nearest(rest, names), "`postrider config init --annotated` lists the keys; variable names are "+environPrefix+" plus the key in upper case with underscores"
	if near != "" {
		meant, next = meant || spelling.Distance(rest, near) <= 3, "did you mean "+environPrefix+near+"?"
	}
	// A service that shares the environment has settings for its own consumers, as the Spring starter does.
	// Field rules must not be lost, whatever their name.
	if meant && !strings.HasPrefix(rest, "CONSUMER") || strings.Contains(e.values[name], "event_type") {
		e.bad(name, "", "unknown variable", next)
	} else {
		e.notices = append(e.notices, name+": not a setting, ignored")
	}
}
