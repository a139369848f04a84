package deploy

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// parentChart returns a chart that depends on child under the aliases orders and billing. Both create every core object.
func parentChart(t *testing.T, child string) string {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(dir, "charts/postrider"), os.DirFS(child)))
	metadata, values := "apiVersion: v2\nname: parent\nversion: 1.0.0\ndependencies:\n", ""
	for _, alias := range []string{"orders", "billing"} {
		metadata += "- {name: postrider, version: '*', alias: " + alias + ", condition: " + alias + ".enabled}\n"
		values += alias + ": {image: 'postrider:1', console: {service: true}, serviceAccount: {create: true}, config: {outbox: {name: " + alias + "}}}\n"
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "Chart.yaml"), []byte(metadata), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "values.yaml"), []byte(values), 0o600))
	return dir
}

// identity is what an upgrade must keep of an object.
type identity struct {
	Metadata struct{ UID string }
	Spec     struct{ Selector object }
}

func (c *cluster) identities(t *testing.T, namespace, name string) map[string]identity {
	t.Helper()
	found := map[string]identity{}
	for kind, api := range map[string]string{"deployments": "/apis/apps/v1", "poddisruptionbudgets": "/apis/policy/v1", "services": "/api/v1", "configmaps": "/api/v1"} {
		var id identity
		require.NoError(t, json.Unmarshal(c.must(t, http.MethodGet, api+"/namespaces/"+namespace+"/"+kind+"/"+name, nil), &id))
		found[kind] = id
	}
	return found
}

func TestDeploy_AliasedChartUpgradesAndGainsASecondRelay(t *testing.T) {
	c, parent := startCluster(t), parentChart(t, chart)
	namespace := c.namespace(t)
	c.install(t, namespace, parentChart(t, releasedChart(t, lastRelease(t))), "--set", "billing.enabled=false")
	before := c.identities(t, namespace, "shop-postrider")
	for _, how := range []string{"--reuse-values", "--set=billing.enabled=false", "--set=billing.nameOverride=billing"} {
		c.install(t, namespace, parent, how)
		require.Equal(t, before, c.identities(t, namespace, "shop-postrider"), how)
	}
	billing, selector := c.identities(t, namespace, "shop-billing"), object{"app.kubernetes.io/name": "billing", "app.kubernetes.io/instance": "shop"}
	require.Equal(t, selector, billing["services"].Spec.Selector)
	require.Equal(t, selector, billing["deployments"].Spec.Selector["matchLabels"])
	require.Equal(t, selector, billing["poddisruptionbudgets"].Spec.Selector["matchLabels"])
	for name, outbox := range map[string]string{"shop-postrider": "orders", "shop-billing": "billing"} {
		require.Contains(t, string(c.must(t, http.MethodGet, "/api/v1/namespaces/"+namespace+"/configmaps/"+name, nil)), "name: "+outbox)
	}
}

func TestDeploy_AliasesThatOverwriteEachOtherUpgradeWithAWarning(t *testing.T) {
	c := startCluster(t)
	namespace := c.namespace(t)
	c.install(t, namespace, parentChart(t, releasedChart(t, "68e441ea")))
	before := c.identities(t, namespace, "shop-postrider")
	c.install(t, namespace, parentChart(t, chart))
	require.Equal(t, before, c.identities(t, namespace, "shop-postrider"))
	require.Contains(t, string(c.must(t, http.MethodGet, "/api/v1/namespaces/"+namespace+"/configmaps/shop-postrider-name-conflict", nil)), "nameOverride")
}

func TestDeploy_ChartRefusesAliasesThatWouldOverwriteEachOther(t *testing.T) {
	parent := parentChart(t, chart)
	for _, flag := range []string{"--is-upgrade=false", "--set=orders.nameOverride=a,billing.nameOverride=a"} {
		_, errs, err := helm(t, "template", "shop", parent, flag)
		require.Error(t, err, flag)
		require.Regexp(t, `(?s)(orders and billing|billing and orders).*nameOverride`, errs)
	}
	_, errs, err := helm(t, "template", "shop", parent, "--set=billing.config.outbox.name=orders")
	require.NoError(t, err, "equal copies lose nothing: %s", errs)
}

// The alerts tell outboxes apart by their job, which is otherwise the name of the release.
func TestDeploy_NamedChartHasItsOwnPrometheusJob(t *testing.T) {
	require.NotContains(t, render(t, "podMonitor: {enabled: true}")["PodMonitor"], "relabelings")
	require.Contains(t, render(t, "{podMonitor: {enabled: true}, nameOverride: billing}")["PodMonitor"], "targetLabel: job, replacement: shop-billing")
}
