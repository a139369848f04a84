// Package stage holds the three configurations in which a team grows into the pattern: what is right at the least,
// what production needs, and what a large load needs. It refuses to know what they are used for.
package stage

import (
	"bytes"
	"embed"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/postrider/postrider/relay/app"
)

//go:embed 1-minimal 2-reliable 3-throughput
var files embed.FS

// Default is the stage of who names none.
const Default = 3

// directories by stage, from 1.
var directories = []string{"1-minimal", "2-reliable", "3-throughput"}

// Consumers say how events are applied.
type Consumers struct {
	Batch       int             `yaml:"batch"` // events a transaction
	Concurrency int             `yaml:"concurrency"`
	Attempts    int             `yaml:"attempts"`
	RetryTopics []time.Duration `yaml:"retry_topics"` // their delays
	OnFailure   string          `yaml:"on_failure"`   // hold or park
}

// Read returns how a stage's consumers work.
func Read(number int) (Consumers, error) {
	var c Consumers
	text, err := read(number, "consumers.yaml")
	if err != nil {
		return c, err
	}
	if err := yaml.NewDecoder(bytes.NewReader(text), yaml.DisallowUnknownField()).Decode(&c); err != nil {
		return c, fmt.Errorf("read consumers of stage %d: %w", number, err)
	}
	if !slices.Contains([]string{"hold", "park"}, c.OnFailure) {
		return c, fmt.Errorf("read consumers of stage %d: on_failure is %q, want hold or park", number, c.OnFailure)
	}
	return c, nil
}

// Relay returns a stage's relay, with settings over those of its file. A service would name the file in EmbedOptions.File, but
// these files are inside the binary, so each section becomes a setting.
func Relay(number int, settings map[string]string, log *slog.Logger) (*app.Embedded, error) {
	text, err := read(number, "relay.yaml")
	if err != nil {
		return nil, err
	}
	var sections map[string]any
	if err := yaml.Unmarshal(text, &sections); err != nil {
		return nil, fmt.Errorf("read relay of stage %d: %w", number, err)
	}
	all := map[string]string{}
	for name, section := range sections {
		value, _ := json.Marshal(section) // What YAML has decoded always encodes.
		all[name] = string(value)
	}
	maps.Copy(all, settings)
	return app.Embed(app.EmbedOptions{Settings: all, Logger: log})
}

func read(number int, name string) ([]byte, error) {
	if number < 1 || number > len(directories) {
		return nil, fmt.Errorf("unknown stage %d; use 1 to %d", number, len(directories))
	}
	return files.ReadFile(directories[number-1] + "/" + name)
}
