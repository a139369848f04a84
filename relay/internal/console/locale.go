package console

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"sync"

	"golang.org/x/text/language"
)

// locale is an index into a message's translations.
type locale int

const (
	english locale = iota
	chinese
)

func (l locale) String() string { return [...]string{"en", "zh-CN"}[l] }

// messages merges the files in messages/, which map a key to its English and Chinese format strings.
var messages = sync.OnceValue(func() map[string][2]string {
	all := map[string][2]string{}
	names, _ := fs.Glob(assets, "messages/*.json")
	for _, name := range names {
		data, _ := assets.ReadFile(name)
		if err := json.Unmarshal(data, &all); err != nil {
			panic(fmt.Errorf("%s: %w", name, err))
		}
	}
	return all
})

// translate formats a message. If the first argument is 1, it prefers the singular form, key + ".one".
func (l locale) translate(key string, values ...any) string {
	m, ok := messages()[key]
	if !ok {
		return key
	}
	if len(values) == 0 {
		return m[l]
	}
	if one, ok := messages()[key+".one"]; ok && fmt.Sprint(values[0]) == "1" {
		m = one
	}
	return fmt.Sprintf(m[l], values...)
}

// locale prefers the user's choice to Accept-Language. The API is always in English.
func (s *Server) locale(r *http.Request) locale {
	if s.isAPI(r) {
		return english
	}
	wanted := preference(r, "lang")
	if wanted == "" {
		wanted = r.Header.Get("Accept-Language")
	}
	tags, _, _ := language.ParseAcceptLanguage(wanted)
	for _, tag := range tags {
		switch base, _ := tag.Base(); base.String() {
		case "en":
			return english
		case "zh":
			return chinese
		}
	}
	return english
}
