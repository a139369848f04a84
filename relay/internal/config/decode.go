package config

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/text/duration"
	"github.com/postrider/postrider/relay/internal/text/spelling"
)

// maxColumns limits the text that maps a field, because its columns are compared with each other.
const maxColumns = 4096

// decoder moves the merged sources into the Config, whose types decide how text is read. What cannot
// be read is reported and keeps its default.
type decoder struct {
	variant
	problems Problems
	origins  map[string]Origin
	notices  []string
	environ  []string
	expanded int               // bytes that ${env:NAME} has added
	hints    map[string]string // by key: the likely remedy if its value is invalid
}

func (d *decoder) add(n *node, path, reason, next string) {
	d.problems = append(d.problems, ProblemAt(n.origin, path, reason, diagnosis.Say(next)))
}

// decode reads n into v, the value at path.
func (d *decoder) decode(path string, n *node, v reflect.Value) {
	if n.kind == kindNull { // a key without value keeps its default
		if optional(path) {
			v.SetString("")
			d.origins[path] = n.origin
		} else if (key{typ: v.Type()}).single() {
			d.nothing(n, path)
		}
		return
	}
	switch p := v.Addr().Interface().(type) {
	case *Secret:
		d.text(path, n, func(s string) error { *p = NewSecret(s); return nil })
		return
	case *Properties:
		d.properties(path, n, p)
		return
	case *event.ColumnValues:
		*p = d.columnValues(path, n)
		return
	case *Size:
		d.text(path, n, parseInto(p, "a size", "8MiB or 1MB", ParseSize))
		return
	case *time.Duration:
		d.text(path, n, func(s string) error { return readDuration(s, p) })
		return
	case **int32:
		d.text(path, n, func(s string) error {
			i, err := strconv.ParseInt(s, 10, 32)
			if err != nil {
				return fmt.Errorf("%s is not a whole number", show(s))
			}
			number := int32(i)
			*p = &number
			return nil
		})
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		d.fields(path, n, v)
		if rule, ok := v.Addr().Interface().(*protect.Rule); ok {
			d.checkKeep(path, n, rule)
		}
	case reflect.Slice:
		d.list(path, n, v)
	case reflect.String:
		if n.kind == kindList && (commaSeparated(path) || strings.HasPrefix(path, "protect.rules[") && strings.HasSuffix(path, ".event_type")) {
			v.SetString(d.joined(path, n))
		} else {
			d.text(path, n, func(s string) error {
				if optional(path) && s == "-" {
					s = ""
				}
				v.SetString(s)
				return nil
			})
		}
		if v.Len() > maxColumns && (strings.HasPrefix(path, "outbox.columns.") || path == "outbox.order_by") {
			d.add(n, path, fmt.Sprintf("is longer than %d bytes", maxColumns), "")
			v.SetString("")
		}
	case reflect.Int:
		example := strconv.FormatInt(max(v.Int(), 1), 10) // The ranges differ widely, and each includes its key's default.
		d.text(path, n, parseInto(v.Addr().Interface().(*int), "a whole number", example, strconv.Atoi))
	case reflect.Bool:
		d.text(path, n, parseInto(v.Addr().Interface().(*bool), "true or false", "true", strconv.ParseBool))
	case reflect.Float64:
		d.text(path, n, parseInto(v.Addr().Interface().(*float64), "a number", "0.2", readFloat))
	default:
		panic("config: no reader for " + v.Type().String()) // a mistake in Config; every test sees it
	}
}

// nothing tells of a single value that is missing: it may be there, and be a comment to YAML.
func (d *decoder) nothing(n *node, path string) {
	d.notices = append(d.notices, fmt.Sprintf("%s: %s: has no value, using the default; quote a value that begins with # or &", n.origin, path))
}

// optional says whether the key names something that a table may lack: "-" or nothing takes it away.
func optional(path string) bool {
	return strings.HasPrefix(path, "outbox.columns.") || strings.HasPrefix(path, "outbox.states.")
}

// text reads a single value.
func (d *decoder) text(path string, n *node, set func(string) error) {
	if n.kind != kindScalar {
		d.add(n, path, "must be a single value, not "+n.kind.String(), "")
		return
	}
	text, ok := d.expand(path, n)
	if !ok {
		return
	}
	if err := set(text); err != nil {
		d.add(n, path, err.Error(), "")
		return
	}
	d.origins[path] = n.origin
}

func parseInto[T any](to *T, what, example string, parse func(string) (T, error)) func(string) error {
	return func(s string) error {
		value, err := parse(s)
		if err != nil {
			return fmt.Errorf("%s is not %s; use a value such as %s", show(s), what, example)
		}
		*to = value
		return nil
	}
}

func readDuration(s string, to *time.Duration) error {
	value, err := duration.Parse(s)
	if err == nil {
		*to = value
		return nil
	}
	if _, bare := strconv.ParseFloat(s, 64); bare == nil {
		return fmt.Errorf("%s has no unit; use a value such as %sms, %ss or %sm", show(s), s, s, s)
	}
	return fmt.Errorf("%s is not a duration; use a value such as 500ms, 30s, 1h30m or 7d", show(s))
}

func readFloat(s string) (float64, error) {
	f, err := strconv.ParseFloat(s, 64)
	if err == nil && f-f != 0 {
		return 0, strconv.ErrRange // infinite, or not a number
	}
	return f, err
}

// fields reads a mapping whose keys are a struct's fields.
func (d *decoder) fields(path string, n *node, v reflect.Value) {
	if n.kind != kindMapping {
		d.add(n, path, "must be a mapping of keys, not "+n.kind.String(), "")
		return
	}
	if path != "" {
		d.origins[path] = n.origin
	}
	known := keysOf(v.Type())
	for _, f := range n.fields {
		i := slices.Index(known, f.key)
		if i < 0 {
			d.unknown(path, f, known)
			continue
		}
		d.decode(join(path, f.key), f.value, v.Field(i))
	}
}

// unknown reports a key that the mapping at path does not have.
func (d *decoder) unknown(path string, f field, known []string) {
	switch {
	case path == "" && f.origin.entry:
		known = append(slices.DeleteFunc(known, func(k string) bool { return slices.Contains(processSections, k) }), "discover")
	case path == "":
		known = append(known, outboxesKey)
	}
	full := join(path, showKey(f.key))
	p := ProblemAt(f.origin, full, "unknown key", nil)
	if len(d.problems) > 10*maxProblems { // will not be listed; suggestions are slow
		d.problems = append(d.problems, p)
		return
	}
	if full == "discover" {
		p.Fix = diagnosis.Say("move it into an entry of outboxes")
	} else if near := nearestKey(path, f.key, known); near != "" {
		p.Fix = diagnosis.Say("did you mean " + near + "?")
	} else if near := nearestPath(full); near != "" && strings.Contains(f.key, ".") {
		p.Fix = diagnosis.Say("did you mean " + near + "?")
	} else {
		p.Fix = diagnosis.Say("valid keys: " + strings.Join(known, ", "))
	}
	d.problems = append(d.problems, p)
}

// nearestKey looks for a key like this one beside it, then for one of the same name elsewhere.
func nearestKey(path, key string, known []string) string {
	if meant := keySynonyms[spelling.Plain(key)]; meant != "" {
		return meant
	}
	if near := spelling.Nearest(key, known); near != "" {
		return join(path, near)
	}
	for _, k := range allKeys {
		if last := k.path[len(k.path)-1]; last == key && len(k.path) > 1 {
			return k.String()
		}
	}
	return ""
}

// items returns those of a list, or of a single value with commas.
func (d *decoder) items(path string, n *node) (items []*node) {
	if n.kind != kindScalar {
		return n.items
	}
	text, _ := d.expand(path, n)
	for part := range strings.SplitSeq(text, ",") {
		if part = strings.TrimSpace(part); part != "" {
			items = append(items, &node{kind: kindScalar, origin: n.origin, text: part, expanded: true})
		}
	}
	return items
}

// list reads a list. A single value stands for its comma-separated parts, which is how lists of plain
// values look in variables and flags.
func (d *decoder) list(path string, n *node, v reflect.Value) {
	if n.kind != kindList && (n.kind != kindScalar || v.Type().Elem().Kind() == reflect.Struct) {
		d.add(n, path, "must be a list, not "+n.kind.String(), "")
		return
	}
	items := d.items(path, n)
	out := reflect.MakeSlice(v.Type(), len(items), len(items))
	for i, item := range items {
		at := fmt.Sprintf("%s[%d]", path, i)
		if item.kind == kindNull {
			d.add(item, at, "is empty", "")
			continue
		}
		d.decode(at, item, out.Index(i))
	}
	v.Set(out)
	d.origins[path] = n.origin
}

// properties reads the kafka section: names are taken as they are, values as text.
func (d *decoder) properties(path string, n *node, to *Properties) {
	if n.kind != kindMapping {
		d.add(n, path, "must be a mapping of Java property names, not "+n.kind.String(), "")
		return
	}
	d.origins[path] = n.origin
	*to = Properties{}
	for _, f := range n.fields {
		at := join(path, showKey(f.key))
		value := f.value
		if value.kind == kindMapping {
			d.add(value, at, "must be a single value, not a mapping", "use dotted property names: bootstrap.servers: …")
			continue
		}
		if value.kind == kindList {
			parts := make([]string, len(value.items))
			for i, item := range value.items {
				if item.kind != kindScalar {
					d.add(item, fmt.Sprintf("%s[%d]", at, i), "must be a single value, not "+item.kind.String(), "")
				}
				parts[i] = item.text
			}
			value = &node{kind: kindScalar, origin: value.origin, text: strings.Join(parts, ",")}
		}
		if value.kind == kindScalar {
			text, _ := d.expand(at, value)
			(*to)[f.key] = NewSecret(text)
		} else {
			d.nothing(value, at)
		}
		d.origins[at] = value.origin
	}
}
