package deploy

import (
	"encoding/json"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func lastRelease(t *testing.T) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), filepath.Join(root, "dev/released")).Output()
	require.NoError(t, err)
	commits := strings.Fields(string(out))
	return commits[len(commits)-1]
}

// releasedChart returns a directory with the chart of a commit.
func releasedChart(t *testing.T, commit string) string {
	t.Helper()
	dir := t.TempDir()
	out, err := exec.CommandContext(t.Context(), "sh", "-c", `git -C "$0" archive "$1" deploy/helm | tar -xC "$2"`, root, commit, dir).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return dir + "/deploy/helm/postrider"
}

type container struct {
	Name            string
	SecurityContext object
	VolumeMounts    []struct{ Name, MountPath string }
	ReadinessProbe  struct{ HTTPGet struct{ Path string } }
}

type pod struct {
	Metadata struct{ Labels map[string]string }
	Spec     struct {
		ServiceAccountName, PriorityClassName string
		AutomountServiceAccountToken          bool
		SecurityContext, Affinity             object
		TopologySpreadConstraints             []object
		InitContainers, Containers            []container
	}
}

// install installs or upgrades a release, and returns its pod as the server admits it.
func (c *cluster) install(t *testing.T, namespace, chart string, args ...string) (p pod) {
	t.Helper()
	_, errs, err := helm(t, append([]string{"upgrade", "--install", "shop", chart, "--kubeconfig", c.kubeconfig, "-n", namespace}, args...)...)
	require.NoError(t, err, errs)
	require.NotContains(t, errs, "Warning")
	var deployment struct {
		Spec struct {
			Template struct{ Metadata, Spec object }
		}
	}
	require.NoError(t, json.Unmarshal(c.must(t, http.MethodGet, "/apis/apps/v1/namespaces/"+namespace+"/deployments/shop-postrider", nil), &deployment))
	template := deployment.Spec.Template
	template.Metadata["name"] = "shop"
	require.NoError(t, json.Unmarshal(c.must(t, http.MethodPost, "/api/v1/namespaces/"+namespace+"/pods?dryRun=All",
		object{"metadata": template.Metadata, "spec": template.Spec}), &p))
	return p
}

func (p pod) volumesAt(path string) (names []string) {
	for _, m := range p.Spec.Containers[0].VolumeMounts {
		if m.MountPath == path {
			names = append(names, m.Name)
		}
	}
	return names
}

func TestDeploy_ChartInstalls(t *testing.T) {
	c := startCluster(t)
	defaults := c.install(t, c.namespace(t), chart, "--set", "image=postrider:1")
	require.Equal(t, "default", defaults.Spec.ServiceAccountName)
	require.False(t, defaults.Spec.AutomountServiceAccountToken)
	require.Equal(t, true, defaults.Spec.Containers[0].SecurityContext["readOnlyRootFilesystem"])
	require.Equal(t, "/readyz?started", defaults.Spec.Containers[0].ReadinessProbe.HTTPGet.Path)
	require.Len(t, defaults.volumesAt("/tmp"), 1)

	t.Run("with all options", func(t *testing.T) {
		namespace := c.namespace(t)
		p := c.install(t, namespace, chart, "-f", filepath.Join(root, allOptions), "--set", "podMonitor.enabled=false")
		require.Equal(t, "shop-relay", p.Spec.ServiceAccountName)
		require.Contains(t, string(c.must(t, http.MethodGet, "/api/v1/namespaces/"+namespace+"/serviceaccounts/shop-relay", nil)), "role/relay")
		require.Equal(t, map[string]string{"app.kubernetes.io/name": "postrider", "app.kubernetes.io/instance": "shop",
			"team": "shop", "cost-center": "20260101", "azure.workload.identity/use": "true"}, p.Metadata.Labels)
		require.Equal(t, []string{"proxy", "relay", "refresher"}, []string{p.Spec.InitContainers[0].Name, p.Spec.Containers[0].Name, p.Spec.Containers[1].Name})
		require.Equal(t, object{"runAsNonRoot": true, "runAsUser": 1000650000.0, "seccompProfile": object{"type": "RuntimeDefault"}}, p.Spec.SecurityContext)
		require.Subset(t, p.Spec.Containers[0].SecurityContext, object{"runAsGroup": 1000650000.0, "readOnlyRootFilesystem": true})
		require.Contains(t, p.Spec.Affinity, "nodeAffinity")
		require.Len(t, p.Spec.TopologySpreadConstraints, 1)
		require.Equal(t, "system-cluster-critical", p.Spec.PriorityClassName)
	})

	// A volume that the user mounts at /tmp replaces that of the chart.
	const released = `{image: "postrider:1", replicas: "3", resources: null, global: {a: b}, console: {service: true},
  volumes: [{name: tmp, emptyDir: {}}], volumeMounts: [{name: tmp, mountPath: /tmp}]}`
	t.Run("over the last release", func(t *testing.T) {
		old, values := releasedChart(t, lastRelease(t)), tempValues(t, released)
		for _, how := range [][]string{{"--reuse-values"}, {"-f", values}, {"-f", old + "/values.yaml", "-f", values}} {
			namespace := c.namespace(t)
			before := c.install(t, namespace, old, "-f", values)
			objects := c.identities(t, namespace, "shop-postrider")
			after := c.install(t, namespace, chart, how...)
			require.Equal(t, objects, c.identities(t, namespace, "shop-postrider"))
			require.Equal(t, []string{"tmp"}, after.volumesAt("/tmp"))
			require.Equal(t, before, after)
		}
	})
}
