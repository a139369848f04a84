package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/envref"
)

// configFlags are the flags that say what the configuration is.
type configFlags struct {
	file             string
	set              []string
	databaseURL      string
	bootstrapServers string
}

func (f *configFlags) register(flags *pflag.FlagSet) {
	flags.StringVarP(&f.file, "config", "c", "", "configuration file; - is stdin (POSTRIDER_CONFIG)")
	flags.StringArrayVar(&f.set, "set", nil, "set one key: --set relay.batch=500; may be repeated")
	flags.StringVar(&f.databaseURL, "database-url", "", "database URL (database.url); other users can see command lines, so put the password in POSTRIDER_DATABASE_PASSWORD or POSTRIDER_DATABASE_PASSWORD_FILE")
	flags.StringVar(&f.bootstrapServers, "bootstrap-servers", "", "Kafka brokers as host:port,... (kafka.bootstrap.servers)")
}

// keys that a verb may need.
const (
	needDatabase = "database.url"
	needKafka    = "kafka.bootstrap.servers"
)

// load reads the configuration of a verb that needs the given keys, and works on one outbox. A verb that needs none
// uses the top-level settings of an outboxes list. Notices go to stderr.
func (c *cli) load(need ...string) (*config.Loaded, error) {
	if c.outbox.current != nil {
		return c.outbox.current, nil
	}
	c.outbox.topLevel = c.outbox.topLevel || len(need) == 0
	loaded, err := c.loadAll(need...)
	if err != nil {
		return nil, err
	}
	return onlyOutbox(loaded)
}

// loadAll is load for a verb that can work on a whole outboxes list.
func (c *cli) loadAll(need ...string) (*config.Loaded, error) {
	options, err := c.configOptions()
	if err != nil {
		return nil, err
	}
	options.Require = need
	loaded, err := c.loadOutboxes(options)
	if err == nil {
		c.commandConfig = commandConfig(loaded)
	}
	return loaded, err
}

// loadOffline reads the configuration for a verb that connects to nothing, and may run in a build step where neither
// secrets nor the file that an image names in POSTRIDER_CONFIG are mounted.
func (c *cli) loadOffline() (*config.Loaded, error) {
	options, err := c.configOptions()
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(options.File); errors.Is(err, os.ErrNotExist) && c.config.file == "" && options.File != "" && options.File != "-" {
		c.talk("postrider: POSTRIDER_CONFIG: the file does not exist, using the defaults")
		options.File = ""
	}
	options.Offline, c.outbox.topLevel = c.outbox.name == "", true // a named outbox may have to be discovered
	return c.loadOutboxes(options)
}

func (c *cli) loadFile(options config.Options) (*config.Loaded, error) {
	loaded, err := config.Load(options)
	if err != nil {
		if problems, ok := errors.AsType[config.Problems](err); ok && options.File == "" {
			suggestFile(problems, options.Require)
		}
		return nil, err
	}
	c.stopper.allow(commandGrace)
	for _, notice := range loaded.Notices {
		c.talk("postrider: %s", notice)
	}
	return loaded, nil
}

// suggestFile names the likeliest cause of a missing setting: the file has it, and was not passed.
func suggestFile(problems config.Problems, required []string) {
	for i, p := range problems {
		if p.Where == (config.Origin{}) && slices.Contains(required, p.Thing) {
			problems[i].Fix = diagnosis.Say(fmt.Sprintf("pass the configuration file with -c FILE or POSTRIDER_CONFIG, or set it as POSTRIDER_%s or with --set %s=…",
				strings.ToUpper(strings.ReplaceAll(p.Thing, ".", "_")), p.Thing))
		}
	}
}

// loadConfig reads the configuration of a verb that works on the outbox table; need adds keys to
// needDatabase.
func (c *cli) loadConfig(need ...string) (*store.Target, error) {
	loaded, err := c.load(append(need, needDatabase)...)
	if err != nil {
		return nil, err
	}
	return c.target(&loaded.Config), nil
}

func (c *cli) configOptions() (config.Options, error) {
	f := &c.config
	o := config.Options{File: f.file, Stdin: c.in, Environ: c.environ, CheckKafka: cluster.Check}
	if o.File == "" {
		o.File = envref.Lookup(c.environ, "POSTRIDER_CONFIG")
	}
	o.Hostname, _ = os.Hostname()
	for _, entry := range f.set {
		key, value, ok := strings.Cut(entry, "=")
		if !ok || key == "" {
			return o, diagnosis.Usage.New("--set", "expects a key and a value").Say("use --set KEY=VALUE, for example --set relay.batch=500")
		}
		o.Flags = append(o.Flags, config.Flag{Name: "--set " + key, Key: key, Value: value})
	}
	if f.databaseURL != "" {
		o.Flags = append(o.Flags, config.Flag{Name: "--database-url", Key: needDatabase, Value: f.databaseURL})
	}
	if f.bootstrapServers != "" {
		o.Flags = append(o.Flags, config.Flag{Name: "--bootstrap-servers", Key: needKafka, Value: f.bootstrapServers})
	}
	return o, nil
}
