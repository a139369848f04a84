package infer

import (
	"maps"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
)

// keep copies the keys that the user set, except secrets.
func (in *inference) keep(given *config.Loaded) {
	var walk func(prefix string, section map[string]any)
	walk = func(prefix string, section map[string]any) {
		for _, name := range slices.Sorted(maps.Keys(section)) {
			key, value := prefix+name, section[name]
			if below, ok := value.(map[string]any); ok && key != "outbox.where" && key != "outbox.on_sent" {
				walk(key+".", below)
				continue
			}
			source := given.Origin(key).Source
			if source == "default" || strings.HasPrefix(source, "preset ") || strings.HasPrefix(source, "profile ") {
				continue
			}
			if source == given.KafkaPropertiesFile {
				continue // a copy would override later edits of that file
			}
			if redacted(key, value) {
				in.warn("%s holds a secret and was not copied; pass it to later commands too", key)
				continue
			}
			in.set(key, value, "given by "+strings.TrimSuffix(source, " "+key))
			in.given[key] = true
			in.reserve(key)
		}
	}
	walk("", given.JSON())
	if u, err := dburl.Parse(given.DatabaseURL()); err == nil && given.Database.Password.Empty() {
		if _, has := u.User.Password(); has {
			in.warn("the password in database.url was not copied; set POSTRIDER_DATABASE_PASSWORD or POSTRIDER_DATABASE_PASSWORD_FILE")
		}
	}
}

// redacted reports whether the printable value of a key has lost a secret.
func redacted(key string, value any) bool {
	shown, _ := value.(string)
	mask := config.NewSecret("any").String()
	return shown == mask || key == "database.url" && strings.Contains(shown, mask)
}

// reserve keeps a column that the user mapped from being inferred for another field.
func (in *inference) reserve(key string) {
	field, ok := strings.CutPrefix(key, columnKeys)
	name := in.value(key)
	if !ok || field == "id" {
		return
	}
	if c := in.column(name); c != nil {
		in.used[c] = true
	} else if plainName.MatchString(name) {
		in.ask("has no column "+name+" (it has "+strings.Join(names(in.columns), ", ")+")", diagnosis.Say("correct "+key))
	}
}
