package e2e

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestUpgrade_KeepsCommandsAndFlags(t *testing.T) {
	withLastRelease(t, func(t *testing.T, rel *release) {
		now := (*release)(nil).commands(t)
		require.Equal(t, flagHelp{valueType: "int", fallback: "50"}, rel.commands(t)["events list"]["--limit"], "the help is misread")
		for command, flags := range rel.commands(t) {
			if !assert.Contains(t, slices.Collect(maps.Keys(now)), command) {
				continue
			}
			for name, was := range flags {
				is, ok := now[command][name]
				assert.True(t, ok, "%s has lost %s", command, name)
				if was.short == "" {
					is.short = ""
				}
				if was.fallback == "" { // the help need not name a default
					is.fallback = ""
				}
				if is.valueType == "time" && (name == "--since" || name == "--until") { // They always took a time or an age.
					is.valueType = was.valueType
				}
				assert.Equal(t, was, is, "%s %s", command, name)
			}
		}
	})
}

// requireSameSettings checks that the checkout reads the flags and variables as the release does, and accepts them
// for run if the release does. It returns the release's settings by key, or nil if the release cannot load them.
func (rel *release) requireSameSettings(t *testing.T, env []string, flags ...string) map[string]any {
	t.Helper()
	r := rel.offline(t)
	r.env = env
	load := func() (settings, origins map[string]any, valid bool) {
		out, _, code := r.run(append([]string{"config", "print", "--origin", "-o", "json"}, flags...)...)
		if code != 0 {
			return nil, nil, false
		}
		var doc struct{ Config, Origins map[string]any }
		require.NoError(t, json.Unmarshal([]byte(out), &doc))
		require.NotEmpty(t, doc.Origins)
		_, _, code = r.run(append([]string{"config", "validate"}, flags...)...)
		return doc.Config, doc.Origins, code == 0
	}
	was, wasFrom, wasValid := load()
	if was == nil {
		return nil
	}
	r.release = nil
	is, isFrom, isValid := load()
	require.NotNil(t, is, "%s %s no longer loads", env, flags)
	require.Empty(t, missingFrom(jsonValues(is), jsonValues(was)), "%s %s has lost or changed these", env, flags)
	require.Empty(t, missingFrom(jsonValues(isFrom), jsonValues(wasFrom)), "%s %s has lost or changed these origins", env, flags)
	require.False(t, wasValid && !isValid, "%s %s is no longer valid", env, flags)
	return leafSettings("", was)
}

func leafSettings(prefix string, section map[string]any) map[string]any {
	leaves := map[string]any{}
	for name, value := range section {
		if inner, _ := value.(map[string]any); len(inner) > 0 {
			maps.Copy(leaves, leafSettings(prefix+name+".", inner))
		} else {
			leaves[prefix+name] = value
		}
	}
	return leaves
}

// requiredSettings are never connected to.
var requiredSettings = []string{"POSTRIDER_DATABASE_URL=postgres://relay@db.invalid/shop", "POSTRIDER_KAFKA_BOOTSTRAP_SERVERS=kafka.invalid:9092"}

func variableOf(key string) string {
	return "POSTRIDER_" + strings.ToUpper(strings.ReplaceAll(key, ".", "_"))
}

func TestUpgrade_KeepsConfigurationKeysAndDefaults(t *testing.T) {
	withLastRelease(t, func(t *testing.T, rel *release) {
		defaults := rel.requireSameSettings(t, requiredSettings)
		require.Contains(t, defaults, "relay.batch")

		r := rel.offline(t)
		r.env = requiredSettings
		everyKey := deployTempFile(t, "postrider.yaml", r.ok("config", "print"))
		require.NotNil(t, rel.requireSameSettings(t, requiredSettings, "-c", everyKey))

		var env, empty []string
		for key, value := range defaults {
			text, isText := value.(string)
			if !isText {
				encoded, _ := json.Marshal(value)
				text = string(encoded)
			}
			if env = append(env, variableOf(key)+"="+text); text == "" {
				empty = append(empty, key)
			}
		}
		require.NotNil(t, rel.requireSameSettings(t, env))

		t.Run("keys without a default", func(t *testing.T) {
			tier.Full(t)
			for _, key := range empty {
				for _, value := range []string{"x", "UTC", "/x", "never", "127.0.0.1", "https://collector.invalid"} {
					if rel.requireSameSettings(t, append(slices.Clone(requiredSettings), variableOf(key)+"="+value)) != nil {
						break
					}
				}
			}
		})
		t.Run("secrets in files", func(t *testing.T) {
			require.NotNil(t, rel.requireSameSettings(t, []string{
				"POSTRIDER_DATABASE_URL_FILE=" + deployTempFile(t, "url", "postgres://relay@db.invalid/shop\n"),
				"POSTRIDER_DATABASE_PASSWORD_FILE=" + deployTempFile(t, "password", "secret\n"),
				"POSTRIDER_KAFKA_BOOTSTRAP_SERVERS_FILE=" + deployTempFile(t, "servers", "kafka.invalid:9092\n"),
				"POSTRIDER_CONFIG=" + deployTempFile(t, "postrider.yaml", "topic: orders"),
			}))
		})
	})
}

func TestUpgrade_KeepsKafkaProperties(t *testing.T) {
	tier.Full(t)
	withLastRelease(t, func(t *testing.T, rel *release) {
		old, now := rel.offline(t), (*release)(nil).offline(t)
		old.env, now.env = requiredSettings, requiredSettings
		accepted := 0
		for _, name := range rel.find(t, "`(?:kafka\\.)?(acks|retries|[a-z]+(?:\\.[a-z0-9]+)+)[`=:]") {
			for _, value := range []string{"5", "60000", "true", "false", "all", "x"} {
				args := []string{"config", "validate", "--set", "kafka." + name + "=" + value}
				if _, _, code := old.run(args...); code == 0 {
					accepted++
					_, stderr, code := now.run(args...)
					assert.Zero(t, code, "%s=%s: %s", name, value, stderr)
					break
				}
			}
		}
		require.Greater(t, accepted, 30)
	})
}

func TestUpgrade_LoadsGeneratedAndShippedFiles(t *testing.T) {
	withLastRelease(t, func(t *testing.T, rel *release) {
		r := rel.offline(t)
		generated := func(flags ...string) {
			file := deployTempFile(t, "postrider.yaml", r.ok(append([]string{"config", "init"}, flags...)...))
			require.NotNil(t, rel.requireSameSettings(t, nil, "-c", file), flags)
		}
		_, refusal, _ := r.run("config", "init", "--preset", "?")
		_, presets, _ := strings.Cut(strings.TrimSpace(refusal), "use ")
		require.Contains(t, presets, "article-mysql")
		for preset := range strings.SplitSeq(presets, ", ") {
			if preset != "none" && preset != "spring-modulith" { // One file is a form to fill in, and the other now needs a listener.
				generated("--preset", preset)
			}
		}
		generated("--from-debezium", deployTempFile(t, "connector.json", connectorJSON))
		url := "sqlite:" + filepath.Join(r.dir, "shop.db")
		_, err := testdb.Open(t, url).Exec("CREATE TABLE outbox (id TEXT PRIMARY KEY, topic TEXT, message_key TEXT, payload TEXT, created_at DATETIME, sent_at DATETIME)")
		require.NoError(t, err)
		generated("--from-table", "outbox", "--database-url", url)

		t.Run("shipped", func(t *testing.T) {
			tier.Full(t)
			require.NoError(t, filepath.WalkDir(rel.path(t, ""), func(path string, _ fs.DirEntry, err error) error {
				switch filepath.Ext(path) {
				case ".yaml":
					rel.requireSameSettings(t, requiredSettings, "-c", path)
				case ".md":
					var text []byte
					text, err = os.ReadFile(path)
					for i, m := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllSubmatch(text, -1) {
						if strings.Contains(string(m[1]), "preset: spring-modulith") { // The upgrade step chooses a listener.
							m[1] = []byte(strings.Replace(string(m[1]), "preset: spring-modulith", "preset: spring-modulith\n  where: {listener_id: kafka}", 1))
						}
						rel.requireSameSettings(t, requiredSettings, "-c", deployTempFile(t, fmt.Sprint(filepath.Base(path), i), string(m[1])))
					}
				}
				return err
			}))
		})
	})
}

const connectorJSON = `{"name": "orders", "config": {
	"connector.class": "io.debezium.connector.postgresql.PostgresConnector",
	"database.hostname": "db.invalid", "database.user": "relay", "database.dbname": "shop", "table.include.list": "public.outboxevent",
	"key.converter": "org.apache.kafka.connect.storage.StringConverter", "value.converter": "org.apache.kafka.connect.storage.StringConverter",
	"transforms": "outbox", "transforms.outbox.type": "io.debezium.transforms.outbox.EventRouter",
	"transforms.outbox.table.fields.additional.placement": "type:header:eventType"}}`
