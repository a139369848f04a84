package dev

import (
	"fmt"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/dev/broker"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/advice"
	"github.com/postrider/postrider/relay/internal/text/envref"
)

// ownSettings follow the user's, whose sections they extend with dotted keys.
const ownSettings = `outbox.name: %s
database.url: %s
kafka.bootstrap.servers: %s
http.listen: %s
relay:
  source: poll
  after_send: mark
  lanes: 2
  create_topics: {partitions: %d, replication_factor: 1}
`

const heading = config.DevMarker + ` It is replaced at each start.
# Keep the first line: it makes commands ignore the POSTRIDER_ variables, except for the database's password and the log.
`

// configure returns the configuration file, and loads it as any other command would.
func (s *session) configure(console string) (string, error) {
	database := s.databaseURL()
	theirs, ignored, err := config.RecordSettings(s.Source, database)
	if err != nil {
		return "", err
	}
	if len(ignored) > 0 {
		s.Notice("dev takes only the settings that shape the records, and ignores: " + strings.Join(ignored, ", "))
	}
	quote := func(text string) string { return strconv.Quote(envref.Escape(text)) }
	text := heading + theirs + fmt.Sprintf(ownSettings, quote(s.dir.Name), quote(database), quote(s.at.Kafka), quote(console), broker.Partitions)
	if s.loaded, err = config.Load(config.Options{File: "-", Stdin: strings.NewReader(text), Environ: s.Source.Environ, Hostname: s.Source.Hostname}); err != nil {
		return "", err
	}
	for _, notice := range s.loaded.Notices {
		s.Notice(notice)
	}
	if _, set := s.loaded.Origins["log.level"]; !set { // The relay's progress would bury the events.
		s.loaded.Log.Level = "warn"
	}
	// An engine whose database is gone cannot mark its last rows, and would wait for that long.
	s.loaded.Relay.ShutdownTimeout = 5 * time.Second
	s.at.Config, s.at.Database = store.NewTarget(&s.loaded.Config), withoutSecrets(s.loaded.DatabaseURL())
	return text, nil
}

// databaseURL makes a SQLite path absolute, because other commands may run in another directory.
func (s *session) databaseURL() string {
	path, query := s.dir.file(databaseFile), ""
	if s.DatabaseURL != "" {
		normalized, _, _ := dburl.Normalize(s.DatabaseURL) // Loading it reports an error.
		if dburl.SQLiteFile(normalized) == "" || strings.Contains(normalized, ":memory:") {
			return s.DatabaseURL
		}
		_, path = dburl.Locate(normalized)
		_, query, _ = strings.Cut(normalized, "?")
	}
	return strings.TrimSuffix("sqlite:"+(&url.URL{Path: filepath.ToSlash(path)}).EscapedPath()+"?"+query, "?")
}

func withoutSecrets(databaseURL string) string {
	if dburl.SQLiteFile(databaseURL) != "" {
		return databaseURL
	}
	u, err := dburl.Parse(databaseURL)
	if err != nil {
		return ""
	}
	if u.User != nil {
		u.User = url.User(u.User.Username())
	}
	var kept []string
	for parameter := range strings.SplitSeq(u.RawQuery, "&") {
		if name, _, _ := strings.Cut(parameter, "="); !advice.SoundsSecret(name) {
			kept = append(kept, parameter)
		}
	}
	u.RawQuery = strings.Join(kept, "&")
	return u.String()
}
