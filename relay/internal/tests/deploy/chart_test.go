package deploy

import (
	"bytes"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const (
	chart      = root + "/deploy/helm/postrider"
	valuesFile = "deploy/helm/postrider/values.yaml"
	allOptions = "relay/internal/tests/deploy/testdata/all-options.yaml"
)

func helm(t *testing.T, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	tier.Full(t)
	if _, err := exec.LookPath("helm"); err != nil {
		t.Skip("helm is not installed")
	}
	var errs bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "helm", args...)
	cmd.Stderr = &errs
	out, err := cmd.Output()
	return string(out), errs.String(), err
}

// manifests are the rendered YAML documents, by kind.
type manifests map[string]string

func tempValues(t *testing.T, values string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "values.yaml")
	require.NoError(t, os.WriteFile(file, []byte(values), 0o600))
	return file
}

// render lints and renders the chart with these values and an image.
func render(t *testing.T, values string, flags ...string) manifests {
	t.Helper()
	args := append([]string{chart, "-f", tempValues(t, values), "--set", "image=postrider:1"}, flags...)
	out, errs, err := helm(t, append([]string{"lint", "--strict"}, args...)...)
	require.NoError(t, err, "%s%s", out, errs)
	out, errs, err = helm(t, append([]string{"template", "shop"}, args...)...)
	require.NoError(t, err, errs)
	require.NotRegexp(t, `\de\+\d`, out)
	m := manifests{}
	for _, document := range strings.Split(out, "---\n")[1:] {
		var object struct{ Kind string }
		require.NoError(t, yaml.Unmarshal([]byte(document), &object))
		m[object.Kind] = document
	}
	return m
}

func (m manifests) kinds() []string { return slices.Sorted(maps.Keys(m)) }

// load reads the rendered configuration as the relay does.
func (m manifests) load(t *testing.T, environ ...string) *config.Loaded {
	t.Helper()
	var configMap struct{ Data map[string]string }
	require.NoError(t, yaml.Unmarshal([]byte(m["ConfigMap"]), &configMap))
	require.Contains(t, configMap.Data, "postrider.yaml")
	loaded, err := config.Load(config.Options{
		File: "-", Stdin: strings.NewReader(configMap.Data["postrider.yaml"]), Hostname: "pod",
		Environ: append(environ, "POSTRIDER_HTTP_LISTEN=0.0.0.0:8080"), Require: []string{"database.url", "kafka.bootstrap.servers"},
	})
	require.NoError(t, err)
	return loaded
}

func TestDeploy_ChartNeedsAnImage(t *testing.T) {
	_, errs, err := helm(t, "template", "shop", chart)
	require.Error(t, err)
	require.Contains(t, errs, "image is required")
}

func TestDeploy_ChartRefusesValuesThatItWouldIgnore(t *testing.T) {
	for set, want := range map[string]string{
		"replicaCount=3": "replicaCount", "serviceAccount.role=a": "role", "console.enabled=true": "enabled",
		"serviceAccount.annotations.a=b": "serviceAccount.create", "terminationGracePeriodSeconds=60s": "terminationGracePeriodSeconds",
	} {
		_, errs, err := helm(t, "template", "shop", chart, "--set", "image=postrider:1", "--set", set)
		require.Error(t, err, set)
		require.Contains(t, errs, want)
	}
}

func TestDeploy_ChartReadsNullAndQuotedValuesAsMeant(t *testing.T) {
	m := render(t, `{terminationGracePeriodSeconds: null, console: {service: "false"}, podMonitor: {enabled: "false"}}`)
	require.Equal(t, []string{"ConfigMap", "Deployment", "PodDisruptionBudget"}, m.kinds())
	require.Contains(t, m["Deployment"], "terminationGracePeriodSeconds: 45\n")
}

func TestDeploy_ChartWithDefaults(t *testing.T) {
	m := render(t, "")
	require.Equal(t, []string{"ConfigMap", "Deployment", "PodDisruptionBudget"}, m.kinds())
	loaded := m.load(t, "POSTRIDER_DATABASE_URL=postgres://relay@db/shop", "POSTRIDER_KAFKA_BOOTSTRAP_SERVERS=kafka:9092")
	require.Empty(t, loaded.Outboxes())
}

func TestDeploy_ChartWithAllOptions(t *testing.T) {
	var defaults, all map[string]any
	require.NoError(t, yaml.Unmarshal([]byte(read(t, valuesFile)), &defaults))
	require.NoError(t, yaml.Unmarshal([]byte(read(t, allOptions)), &all))
	require.Equal(t, slices.Sorted(maps.Keys(defaults)), slices.Sorted(maps.Keys(all)), "set every value in "+allOptions)

	m := render(t, read(t, allOptions))
	require.Equal(t, []string{"ConfigMap", "Deployment", "PodDisruptionBudget", "PodMonitor", "Service", "ServiceAccount"}, m.kinds())
	loaded := m.load(t)
	require.Equal(t, "10000000", loaded.Kafka["max.request.size"].Reveal())
	require.Equal(t, "2000000", loaded.Outboxes()[0].Kafka["max.request.size"].Reveal())

	// Kubernetes accepts only strings as annotations and variables.
	var deployment struct {
		Spec struct {
			Template struct {
				Metadata struct{ Annotations map[string]any }
				Spec     struct {
					Containers []struct{ Env []map[string]any }
				}
			}
		}
	}
	require.NoError(t, yaml.Unmarshal([]byte(m["Deployment"]), &deployment))
	pod := deployment.Spec.Template
	require.Subset(t, pod.Metadata.Annotations, map[string]any{"example.com/build": "20260101", "example.com/scrape": "true"})
	require.Subset(t, pod.Spec.Containers[0].Env, []map[string]any{
		{"name": "GOMEMLIMIT", "value": "400000000"},
		{"name": "TEXT", "value": `a: "b", {c}`},
		{"name": "EMPTY", "value": ""},
		{"name": "POD", "valueFrom": map[string]any{"fieldRef": map[string]any{"fieldPath": "metadata.name"}}},
	})
}

func TestDeploy_ChartWithTheOutboxesExample(t *testing.T) {
	example := regexp.MustCompile(`(?m)^# config:\n(#  .*\n)+`).FindString(read(t, valuesFile))
	m := render(t, regexp.MustCompile(`(?m)^# `).ReplaceAllString(example, ""))
	entries := m.load(t, "BILLING_PASSWORD=from-the-secret").Outboxes()
	require.Len(t, entries, 3)
	require.Equal(t, "eu.outbox_events", entries[0].Outbox.Table)
	require.Equal(t, "from-the-secret", entries[1].Database.Password.Reveal())
	require.Equal(t, "tenant_*", entries[2].Discover.Schemas)
	tenant, err := entries[2].Tenant("tenant_a")
	require.NoError(t, err)
	require.Equal(t, "shop-tenant_a", tenant.Outbox.Name)
	require.Contains(t, m["ConfigMap"], "${tenant}.events")
}
