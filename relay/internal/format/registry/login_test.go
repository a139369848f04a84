package registry

import (
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// door is a registry that records its last login, and an OAuth server at /token.
type door struct {
	*httptest.Server
	t              *testing.T
	login          atomic.Value
	tokens, status atomic.Int64
}

func newDoor(t *testing.T) *door {
	d := &door{t: t}
	d.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if id, secret, _ := r.BasicAuth(); r.URL.Path == "/token" {
			fmt.Fprintf(w, `{"access_token": "%s.%s.%s.%d", "expires_in": 3600}`, id, secret, r.FormValue("scope"), d.tokens.Add(1))
			return
		}
		d.login.Store(strings.TrimSpace(r.Header.Get("Authorization") + " " + r.Header.Get("target-sr-cluster")))
		if status := d.status.Swap(0); status != 0 {
			w.WriteHeader(int(status))
		}
		fmt.Fprint(w, "[]")
	}))
	d.Config.ErrorLog = log.New(io.Discard, "", 0)
	t.Cleanup(d.Close)
	return d
}

// open loads a configuration with a client.properties, in which HOST stands for the server.
func (d *door) open(properties string, variables ...string) (*Registry, *config.Loaded) {
	d.t.Helper()
	host := strings.NewReplacer("HOST", d.Listener.Addr().String())
	environ := []string{"POSTRIDER_RECORD_VALUE_FORMAT=avro", "POSTRIDER_KAFKA_PROPERTIES_FILE=" + kafkatest.File(d.t, "client.properties", host.Replace(properties))}
	for _, v := range variables {
		environ = append(environ, "POSTRIDER_"+host.Replace(v))
	}
	l, err := config.Load(config.Options{Environ: environ})
	require.NoError(d.t, err)
	require.NotContains(d.t, l.YAML(true)+fmt.Sprint(l.Notices), "hunter2")
	r, err := New(&l.Config, Options{})
	require.NoError(d.t, err)
	return r, l
}

func (d *door) seen(r *Registry) any {
	d.t.Helper()
	require.Nil(d.t, r.Reach(d.t.Context()))
	return d.login.Load()
}

func basic(info string) string { return "Basic " + base64.StdEncoding.EncodeToString([]byte(info)) }

const sharedURL = "schema.registry.url=http://HOST\n"

func TestLogin_FromClientProperties(t *testing.T) {
	const info, app = "basic.auth.user.info=app:hunter2:x\n", "app:hunter2:x"
	d := newDoor(t)
	d.Start()
	for _, c := range []struct{ properties, variables, want string }{
		{sharedURL, "", ""},
		{sharedURL + info, "", basic(app)},
		{sharedURL + "basic.auth.credentials.source=USER_INFO\nschema.registry." + info, "", basic(app)},
		{"schema.registry.url=http://app:hunter2@HOST/", "", basic("app:hunter2")},
		{sharedURL + info + "basic.auth.credentials.source=SASL_INHERIT\nsasl.jaas.config=PlainLoginModule required username=k password=hunter2;", "", basic("k:hunter2")},
		{sharedURL + "bearer.auth.credentials.source=STATIC_TOKEN\nbearer.auth.token=hunter2\nbearer.auth.logical.cluster=lsrc-1", "", "Bearer hunter2 lsrc-1"},
		{sharedURL + "bearer.auth.credentials.source=CUSTOM\nbearer.auth.token=hunter2", "", ""},
		{sharedURL + info, "SCHEMA_REGISTRY_USER=own SCHEMA_REGISTRY_PASSWORD=p", basic("own:p")},
		{sharedURL + info, "SCHEMA_REGISTRY_TOKEN=hunter2", "Bearer hunter2"},
		{sharedURL + info + "schema.registry.ssl.truststore.location=/missing", "SCHEMA_REGISTRY_URL=http://HOST/", basic(app)},
		{sharedURL + "schema.registry.ssl.truststore.location=/missing", "RECORD_VALUE_FORMAT=json", ""},
		{"schema.registry.url=http://127.0.0.1:1\n" + info, "SCHEMA_REGISTRY_URL=http://HOST", ""},
		{"schema.registry.url=mock://test\n" + info, "SCHEMA_REGISTRY_URL=http://HOST", ""},
	} {
		r, _ := d.open(c.properties, strings.Fields(c.variables)...)
		require.Equal(t, c.want, d.seen(r), c)
	}
}

func TestLogin_FollowsFiles(t *testing.T) {
	d := newDoor(t)
	d.Start()
	follows := func(r *Registry, path, want string, contents ...string) {
		t.Helper()
		for _, content := range contents {
			require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
			require.Equal(t, want, d.seen(r), content)
		}
		require.NoError(t, os.Remove(path))
		require.Equal(t, want, d.seen(r))
	}
	path := kafkatest.File(t, "token", "hunter2\n")
	r, _ := d.open(sharedURL, "SCHEMA_REGISTRY_TOKEN_FILE="+path)
	require.Equal(t, "Bearer hunter2", d.seen(r))
	follows(r, path, "Bearer new", "new\n", "")

	path = kafkatest.File(t, "password", "hunter2\n")
	r, _ = d.open(sharedURL, "SCHEMA_REGISTRY_USER=app", "SCHEMA_REGISTRY_PASSWORD_FILE="+path)
	follows(r, path, basic("app:new"), "new\n", "")

	r, l := d.open(sharedURL + "basic.auth.user.info=old:hunter2")
	start := "schema.registry.url=" + d.URL + "\nbasic.auth.user.info="
	follows(r, l.KafkaPropertiesFile, basic("new:key"), start+"new:key", start, "")
}

func TestLogin_OAuthTokenIsKeptUntilItIsRejected(t *testing.T) {
	d := newDoor(t)
	d.Start()
	r, _ := d.open(sharedURL + "bearer.auth.credentials.source=OAUTHBEARER\nbearer.auth.issuer.endpoint.url=http://HOST/token\n" +
		"bearer.auth.client.id=app\nbearer.auth.client.secret=hunter2\nbearer.auth.scope=read")
	for range 2 {
		require.Equal(t, "Bearer app.hunter2.read.1", d.seen(r))
	}
	d.status.Store(http.StatusUnauthorized)
	require.Equal(t, "SCHEMA_REGISTRY_DENIED", r.Reach(t.Context()).Code)
	require.Equal(t, "Bearer app.hunter2.read.2", d.seen(r))
}

func TestRenewedCAIsTrusted(t *testing.T) {
	d, ca := newDoor(t), kafkatest.NewAuthority(t)
	d.TLS = ca.Server(t, x509.Certificate{})
	d.StartTLS()
	path := kafkatest.File(t, "ca.pem", kafkatest.CertPEM(kafkatest.NewAuthority(t).Cert))
	own, _ := d.open("schema.registry.url=https://HOST", "SCHEMA_REGISTRY_CA_FILE="+path)
	shared, _ := d.open("schema.registry.url=https://HOST\nschema.registry.ssl.truststore.location=" + path)
	for _, r := range []*Registry{own, shared} {
		require.Contains(t, r.Reach(t.Context()).Text, "unknown authority")
	}
	for _, content := range []string{kafkatest.CertPEM(ca.Cert), ""} {
		require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
		require.Nil(t, own.Reach(t.Context()))
		require.Nil(t, shared.Reach(t.Context()))
	}
}

func TestLogin_ADenialNamesTheSettingInUse(t *testing.T) {
	d := newDoor(t)
	d.Start()
	for _, c := range []struct{ properties, variables, want string }{
		{"", "", "set schema_registry.user"},
		{"basic.auth.user.info=app:hunter2", "", "check basic.auth.user.info in kafka_properties_file"},
		{"bearer.auth.token=hunter2", "", "check bearer.auth.token in kafka_properties_file"},
		{"basic.auth.user.info=app:hunter2", "SCHEMA_REGISTRY_USER=own", "check schema_registry.user"},
		{"", "SCHEMA_REGISTRY_TOKEN_FILE=" + kafkatest.File(t, "token", "hunter2"), "POSTRIDER_SCHEMA_REGISTRY_TOKEN_FILE"},
	} {
		r, _ := d.open(sharedURL+c.properties, strings.Fields(c.variables)...)
		d.status.Store(http.StatusUnauthorized)
		require.Contains(t, r.Reach(t.Context()).Hint.String(), c.want)
	}
}

func TestLogin_UserInfoWithoutAColonWorksWithAWarning(t *testing.T) {
	d := newDoor(t)
	d.Start()
	for property, warns := range map[string]bool{
		"basic.auth.user.info=hunter2": true, "schema.registry.basic.auth.user.info=hunter2": true, "basic.auth.user.info=hunter2:": false,
	} {
		r, l := d.open(sharedURL + property)
		require.Equal(t, basic("hunter2:"), d.seen(r))
		require.Equal(t, warns, strings.Contains(fmt.Sprint(l.Notices), "has no colon"), property)
	}
}
