package mapping

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
)

// jsonObject pairs the elements of two PostgreSQL arrays, like PostgreSQL's function of that name. It keeps their
// order and repeated names, as Kafka's headers do. A NULL array is empty.
func jsonObject(nameArray, valueArray []byte) ([]byte, error) {
	names, err := arrayElements(nameArray)
	if err != nil {
		return nil, err
	}
	values, err := arrayElements(valueArray)
	if err != nil {
		return nil, err
	}
	if len(names) != len(values) {
		return nil, fmt.Errorf("%s got %d names and %d values", opJSONObject, len(names), len(values))
	}
	object := []byte{'{'}
	for i, name := range names {
		if name == nil {
			return nil, errors.New(opJSONObject + " got a NULL name")
		}
		if i > 0 {
			object = append(object, ',')
		}
		key, _ := json.Marshal(name) // Strings always encode.
		value, _ := json.Marshal(values[i])
		object = fmt.Appendf(object, "%s:%s", key, value)
	}
	return append(object, '}'), nil
}

var errArray = errors.New(opJSONObject + " needs PostgreSQL arrays of one dimension")

// arrayElements reads an array as PostgreSQL prints it, such as {a,"b c",NULL}. A NULL element is nil.
func arrayElements(text []byte) (elements []*string, err error) {
	if bytes.HasPrefix(text, []byte("[")) { // Bounds are printed if they do not start at 1.
		_, text, _ = bytes.Cut(text, []byte("="))
	} else if text == nil {
		return nil, nil
	}
	if len(text) < 2 || text[0] != '{' || text[len(text)-1] != '}' {
		return nil, errArray
	}
	var element []byte
	inQuotes, quoted := false, false
	for i := 1; i < len(text) && len(text) > 2; i++ {
		switch c, last := text[i], i == len(text)-1; {
		case last && inQuotes, c == '{' && !inQuotes:
			return nil, errArray
		case c == '"':
			inQuotes, quoted = !inQuotes, true
		case c == '\\' && inQuotes && i+2 < len(text):
			i++
			element = append(element, text[i])
		case last, c == ',' && !inQuotes:
			if elements = append(elements, nil); quoted || string(element) != "NULL" {
				elements[len(elements)-1] = new(string(element))
			}
			element, quoted = element[:0], false
		default:
			element = append(element, c)
		}
	}
	return elements, nil
}
