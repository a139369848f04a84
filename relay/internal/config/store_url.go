package config

import (
	"path/filepath"
	"strings"

	"github.com/postrider/postrider/relay/internal/source/db/dburl"
)

// StoreURL is DatabaseURL for Postrider's own stores. If the credentials came from files, it also
// names those files, and each new connection reads them again. Other drivers need DatabaseURL.
func (c *Config) StoreURL() string {
	files := dburl.Files{Password: c.Database.Password.file}
	if c.Database.Password.Empty() {
		files.URLWithPassword = c.Database.URL.file
	}
	if c.Database.User == "" {
		files.URLWithUser = c.Database.URL.file
	}
	return files.Attach(c.DatabaseURL())
}

// recordCredentialFiles records which secrets were read from files.
func (l *Loaded) recordCredentialFiles(env *environment) {
	withFile := func(path string, secret Secret) Secret {
		if o := l.Origin(path); !secret.Empty() && o.rank == rankEnviron && strings.HasSuffix(o.Source, "_FILE") {
			secret.file, _ = filepath.Abs(env.values[o.Source])
		}
		return secret
	}
	l.Database.URL = withFile("database.url", l.Database.URL)
	l.Database.Password = withFile("database.password", l.Database.Password)
	l.SchemaRegistry.Password = withFile("schema_registry.password", l.SchemaRegistry.Password)
	l.SchemaRegistry.Token = withFile("schema_registry.token", l.SchemaRegistry.Token)
	for name, secret := range l.Kafka {
		l.Kafka[name] = withFile(join("kafka", name), secret)
	}
}
