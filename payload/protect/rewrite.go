package protect

import (
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/postrider/postrider/internal/base/jsonpath"
)

// rewriter applies all rules in one pass over valid JSON, moving it from in to out.
type rewriter struct {
	*Protector
	eventID string
	in, out []byte

	// applied has the first paths that have selected a value, which spares them the search for near misses.
	applied  [16]*jsonpath.Step
	distinct int
}

func (w *rewriter) take(n int) (taken []byte) {
	taken, w.in = w.in[:n], w.in[n:]
	return taken
}

func (w *rewriter) takeValue() jsonpath.Value { return w.take(jsonpath.End(w.in)) }

func (w *rewriter) copy(n int) { w.out = append(w.out, w.take(n)...) }

func (w *rewriter) copySpace() { w.copy(len(w.in) - len(skipSpace(w.in))) }

func skipSpace(text []byte) []byte {
	for len(text) > 0 && text[0] <= ' ' {
		text = text[1:]
	}
	return text
}

func (w *rewriter) value(s scope) error {
	if len(s.path) > 0 && w.distinct < len(w.applied) && !slices.Contains(w.applied[:w.distinct], &s.path[0]) {
		w.applied[w.distinct] = &s.path[0]
		w.distinct++
	}
	switch {
	case len(w.out) > jsonpath.MaxBytes: // many short values can grow thirtyfold
		return fmt.Errorf("protected payload exceeds the limit of %d MiB", jsonpath.MaxBytes>>20)
	case s.action == drop:
		w.takeValue()
	case w.in[0] == 'n', s.action == keep && len(s.below) == 0:
		w.copy(jsonpath.End(w.in))
	case s.action == mask:
		w.takeValue()
		w.out = append(w.out, `"***"`...)
	case s.action == hash:
		return w.hash(s)
	case s.action == encrypt:
		return w.encrypt(s)
	default:
		return w.container(s)
	}
	return nil
}

// container visits every child, so that duplicate and escaped member names cannot evade a rule.
func (w *rewriter) container(s scope) error {
	if err := w.checkShape(s); err != nil {
		return err
	}
	object := w.in[0] == '{'
	w.copy(1)
	w.copySpace()
	first := len(w.out)
	for i := 0; w.in[0] != '}' && w.in[0] != ']'; i++ {
		start := len(w.out)
		if i > 0 {
			w.copy(1)
			w.copySpace()
		}
		if start == first {
			w.out = w.out[:start] // no comma before the first remaining child
		}
		var child scope
		if object {
			child = s.child(w.memberName(), noIndex)
		} else {
			child = s.child(nil, i)
		}
		if err := w.value(child); err != nil {
			return err
		}
		w.copySpace()
		if child.action == drop {
			w.out = w.out[:start]
		}
	}
	w.copy(1)
	return nil
}

// memberName copies a member up to its value.
func (w *rewriter) memberName() []byte {
	name := w.takeValue()
	w.out = append(w.out, name...)
	w.copySpace()
	w.copy(1)
	w.copySpace()
	return name.Text()
}

// checkShape rejects a value that a path cannot enter, because the field may be in it in another form.
func (w *rewriter) checkShape(s scope) error {
	_, _, encrypted := cutEncrypted(w.in)
	object, array := w.in[0] == '{', w.in[0] == '['
	for _, m := range s.below {
		var problem string
		switch step := m.path[s.depth]; {
		case encrypted:
			problem = "is already encrypted"
		case !object && !array:
			problem = "is not an object or array"
		case object && step.IsIndex:
			problem = "is an object, not an array"
		case array && !step.IsIndex && !step.Any:
			problem = "is an array; use [*] to select its elements"
		default:
			continue
		}
		return fmt.Errorf("cannot protect %s: %s %s", m.path, m.path[:s.depth], problem)
	}
	return nil
}

func (w *rewriter) hash(s scope) error {
	value := w.takeValue()
	if value[0] == '{' || value[0] == '[' { // their text depends on who serialized them
		return fmt.Errorf("cannot hash %s: it is an object or array; hash the values inside it", s.path)
	}
	sum, err := w.hashKey.sum(value.Text())
	if err != nil {
		return fmt.Errorf("cannot hash %s: %w", s.path, err)
	}
	w.out = append(hex.AppendEncode(append(w.out, '"'), sum), '"')
	return nil
}

func (w *rewriter) encrypt(s scope) (err error) {
	if w.eventID == "" {
		return fmt.Errorf("cannot encrypt %s: the event has no id; map an event id column", s.path)
	}
	plain := w.takeValue()
	// Avoid a second layer over the writer's. A value that only looks encrypted fails authentication.
	d := decryption{keys: w.keys, eventID: w.eventID, objectsOnly: true}
	if decrypted, err := d.fields(plain); err == nil {
		plain = decrypted
	}
	if len(s.below) > 0 {
		inner := rewriter{Protector: w.Protector, eventID: w.eventID, in: plain}
		s.action = keep
		if err := inner.value(s); err != nil {
			return err
		}
		plain = inner.out
	}
	if w.out, err = w.keys.appendEncrypted(w.out, w.eventID, plain); err != nil {
		return fmt.Errorf("cannot encrypt %s: %w", s.path, err)
	}
	return nil
}
