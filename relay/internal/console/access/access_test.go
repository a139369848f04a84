package access

import (
	"bytes"
	"cmp"
	"encoding/base32"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"

	"github.com/postrider/postrider/relay/internal/config"
)

const secret, otherSecret = "c2VjcmV0IG51bWJlciBvbmU+Zg==", "0123456789abcdef0123"

type fixture struct {
	*Control
	t      *testing.T
	cfg    config.Config
	logged bytes.Buffer
}

func newFixture(t *testing.T, tokens string) *fixture {
	f := &fixture{t: t, cfg: config.Default()}
	f.cfg.HTTP.Auth.OperatorTokenFile = filepath.Join(t.TempDir(), "tokens")
	f.write(tokens)
	require.NoError(t, f.restart())
	t.Cleanup(func() { require.NotRegexp(t, secret[:12]+"|"+otherSecret[:12], f.logged.String()) })
	return f
}

func (f *fixture) restart() (err error) {
	f.Control, err = New(&f.cfg, slog.New(slog.NewTextHandler(&f.logged, nil)))
	return err
}

func (f *fixture) write(tokens string) {
	require.NoError(f.t, os.WriteFile(f.cfg.HTTP.Auth.OperatorTokenFile, []byte(tokens), 0o600))
}

func (f *fixture) request(headers ...string) *http.Request {
	r := httptest.NewRequestWithContext(f.t.Context(), http.MethodGet, "/", nil)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Add(headers[i], headers[i+1])
	}
	return r
}

func (f *fixture) identify(headers ...string) Identity {
	id, err := f.Identify(httptest.NewRecorder(), f.request(headers...))
	require.NoError(f.t, err)
	return id
}

func (f *fixture) bearer(token string) error {
	_, err := f.Identify(httptest.NewRecorder(), f.request("Authorization", "Bearer "+token))
	return err
}

func (f *fixture) newSession(token string) (cookie string) {
	w := httptest.NewRecorder()
	require.NoError(f.t, f.SignIn(w, f.request(), token))
	cookie, _, _ = strings.Cut(w.Header().Get("Set-Cookie"), ";")
	return cookie
}

func TestTokenFilesAreAcceptedAsSaved(t *testing.T) {
	t.Parallel()
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String("ann: " + secret + "\r\n")
	require.NoError(t, err)
	const unnamed = "operator-[0-9a-f]{6}"
	for content, name := range map[string]string{
		secret:                             unnamed,
		"\uFEFF" + secret + " \r\n":        unnamed,
		`"` + secret + `"`:                 unnamed,
		otherSecret + "\r" + secret:        unnamed,
		utf16:                              "ann",
		"# team\n\nann:" + secret + " # x": "ann",
		"ann@a.test\t" + secret:            "ann@a.test",
		"ci='" + secret + "'":              "ci",
		"Ann O'Neil : " + secret:           "Ann O'Neil",
		"张三：" + secret + "\u00a0":          "张三",
	} {
		f := newFixture(t, content)
		require.Regexp(t, "^"+name+"$", f.identify("Authorization", "bearer "+secret).Name, "%q", content)
		require.NoError(t, f.bearer(" ann: "+secret+"\r"), "a pasted line")
	}
}

func TestUnusableTokenFilesAreExplainedWithoutTheirContent(t *testing.T) {
	t.Parallel()
	f := newFixture(t, secret)
	for content, want := range map[string]string{
		"\n":                             "contains no token",
		secret + "\nann: " + secret[:15]: "line 2",
		"annabel@example.com:":           "line 1",
		strings.Repeat(secret, 3000):     "64 KiB",
	} {
		f.write(content)
		err := f.restart()
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), secret[:12])
	}
	f.cfg.HTTP.Auth.OperatorTokenFile = secret
	problems := Problems(&config.Loaded{Config: f.cfg})
	require.ErrorContains(t, problems, "http.auth.operator_token_file: cannot be read")
	require.NotContains(t, problems.Error(), secret)
}

func TestEditingTheFileRevokesTokensAndSessions(t *testing.T) {
	t.Parallel()
	f := newFixture(t, secret)
	cookie := f.newSession(secret)
	f.write(secret + "\n" + otherSecret)
	require.NoError(t, f.bearer(otherSecret))
	require.Equal(t, Operator, f.identify("Cookie", cookie).Role)

	f.write("typo\n" + otherSecret)
	require.ErrorIs(t, f.bearer(secret), ErrToken)
	require.Zero(t, f.identify("Cookie", cookie))
	require.NoError(t, f.bearer(otherSecret))
	require.Equal(t, 1, strings.Count(f.logged.String(), "line 1"))

	require.NoError(t, os.Remove(f.cfg.HTTP.Auth.OperatorTokenFile))
	require.ErrorIs(t, f.bearer(otherSecret), ErrToken)
	require.Zero(t, f.identify(), "a missing file does not open the totals")
	f.write(otherSecret)
	require.NoError(t, f.bearer(otherSecret))
}

func TestSessionsSurviveRestartsUntilTheyExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, secret)
		cookie := f.newSession(secret)
		require.NoError(t, f.restart())
		time.Sleep(sessionLifetime - time.Second)
		require.True(t, f.identify("Cookie", cookie).SignedIn)
		time.Sleep(time.Second)
		require.Zero(t, f.identify("Cookie", cookie))
		require.Zero(t, f.identify("Cookie", strings.Replace(cookie, ".", ".9", 1)), "an edited expiry")
	})
}

func TestRateLimits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, secret)
		cookie := f.newSession(secret)
		for range 2 * maxInvalidTokens {
			require.ErrorIs(t, f.bearer(otherSecret), ErrToken, "one outdated token counts once")
		}
		for i := range maxInvalidTokens - 1 {
			require.ErrorIs(t, f.bearer(fmt.Sprint(i)), ErrToken)
		}
		require.ErrorIs(t, f.bearer(secret), ErrRateLimited)
		require.True(t, f.identify("Cookie", cookie).SignedIn)

		time.Sleep(LimitWindow)
		for range maxRequests {
			f.identify()
		}
		_, err := f.Identify(httptest.NewRecorder(), f.request())
		require.ErrorIs(t, err, ErrRateLimited)
		require.NoError(t, f.bearer(secret), "each user has an allowance")
	})
}

func TestProxyHeaders(t *testing.T) {
	t.Parallel()
	const here = "192.0.2.0/24" // httptest's client address
	for name, c := range map[string]struct {
		addresses, roleHeader string
		headers               []string
		want                  Role
	}{
		"operator":       {here, "Groups", []string{"User", "ann", "Groups", "dev, On Call"}, Operator},
		"viewer":         {"::ffff:192.0.2.1", "Groups", []string{"User", "ann", "Groups", "dev"}, Viewer},
		"other group":    {here, "Groups", []string{"User", "ann", "Groups", "developers,*"}, Public},
		"no role header": {here, "", []string{"User", "ann"}, Viewer},
		"listed user":    {here, "user", []string{"User", "ann"}, Operator},
		"comma in name":  {here, "user", []string{"User", "lee, ann"}, Public},
		"no user":        {here, "Groups", []string{"Groups", "dev"}, Public},
		"two users":      {here, "", []string{"User", "ann", "User", "bob"}, Public},
		"proxy's bearer": {here, "", []string{"User", "ann", "Authorization", "Bearer jwt"}, Viewer},
		"other address":  {"localhost", "", []string{"User", "ann", "X-Forwarded-For", "127.0.0.1"}, Public},
	} {
		f := newFixture(t, secret)
		f.cfg.HTTP.Auth.Proxy = config.AuthProxy{Addresses: c.addresses, UserHeader: "User", RoleHeader: c.roleHeader, Viewers: "dev", Operators: "On Call, ann"}
		require.NoError(t, f.restart())
		require.Equal(t, c.want, f.identify(c.headers...).Role, name)
	}
}

func FuzzParseTokens(f *testing.F) {
	f.Add([]byte("ann: " + secret + "\r\n# note\n'" + otherSecret + "'"))
	f.Add([]byte("\xff\xfea\x00:"))
	f.Fuzz(func(t *testing.T, content []byte) {
		tokens, err := parseTokens(content, Viewer)
		require.True(t, err != nil || len(tokens) > 0)
		for _, token := range tokens {
			require.Regexp(t, `^\PC{1,100}$`, token.name)
			require.NotEqual(t, newToken("", "", Viewer).digest, token.digest)
		}
	})
}

func TestLinesWithoutASecretGrantNothing(t *testing.T) {
	t.Parallel()
	for line, guess := range map[string]string{
		"ann.smith@example.com":                   "",
		"ann.smith@example.com=":                  "",
		"ann.smith@example.com,":                  "",
		"ann.smith@example.com#left":              "",
		"ann.smith@example.com #revoked":          "ann.smith@example.com",
		"Ann Smith <ann.smith@example.com>":       "<ann.smith@example.com>",
		"deploy-pipeline-eu1 # revoked in May":    "deploy-pipeline-eu1",
		"deploy-pipeline-eu1 #" + secret:          "deploy-pipeline-eu1",
		"k8s-deploy-robot=":                       "",
		"AnnabelWinterbottom=":                    "",
		"POSTRIDER_TOKEN=":                        "",
		"CONSOLE_OPERATOR_TOKEN":                  "",
		"export CONSOLE_OPERATOR_TOKEN=":          "CONSOLE_OPERATOR_TOKEN=",
		`export CONSOLE_OPERATOR_TOKEN=""`:        `CONSOLE_OPERATOR_TOKEN=""`,
		"ann: ${CONSOLE_TOKEN_ANN}":               "${CONSOLE_TOKEN_ANN}",
		`ann: "pr_${env:CONSOLE_TOKEN:-}"`:        "pr_${env:CONSOLE_TOKEN:-}",
		"ann=$console_token_ann":                  "$console_token_ann",
		"ann: $(CONSOLE_TOKEN_ANN)":               "$(CONSOLE_TOKEN_ANN)",
		"ann: %CONSOLE_TOKEN_ANN%":                "%CONSOLE_TOKEN_ANN%",
		"ann: {{.Values.operatorToken}}":          "{{.Values.operatorToken}}",
		"ann: <paste-the-token-here>":             "<paste-the-token-here>",
		"ann: /run/secrets/operator_token":        "/run/secrets/operator_token",
		"ann: vault://console/operator":           "vault://console/operator",
		"ann: revoked-2026-03-01":                 "revoked-2026-03-01",
		"ann: ********************":               "********************",
		"ann: xxxxxxxx-xxxx-xxxx":                 "xxxxxxxx-xxxx-xxxx",
		"[operators-production]":                  "",
		"https://wiki.example.com/console-tokens": "",
	} {
		f := newFixture(t, otherSecret)
		f.write(otherSecret + "\n" + line + "\n")
		assert.ErrorIs(t, f.bearer(cmp.Or(guess, line)), ErrToken, line)
		assert.NoError(t, f.bearer(otherSecret), line)
		assert.ErrorContains(t, f.restart(), "line 2", line)
	}
}

func TestGeneratedAndChosenSecretsAreAccepted(t *testing.T) {
	t.Parallel()
	secrets := []string{"correct-horse-battery-staple", "P@ssw0rd.Tr0ub4dor&3", "$2b$12$Kq9zXw7Lm3Vb8Nc4Rt6Yue", "abcdefghijklmnopqrstuvw="}
	random := rand.NewChaCha8([32]byte{})
	for n := range 3000 {
		raw := make([]byte, 12+n%30)
		_, _ = random.Read(raw)
		secrets = append(secrets, hex.EncodeToString(raw), base32.StdEncoding.EncodeToString(raw), base64.StdEncoding.EncodeToString(raw),
			base64.URLEncoding.EncodeToString(raw), "pr_"+base64.RawURLEncoding.EncodeToString(raw))
	}
	for _, s := range secrets {
		tokens, err := parseTokens([]byte("ann: "+s+"\n"+s+" # the deploy job\nexport TOKEN="+s), Operator)
		require.NoError(t, err, s)
		require.Equal(t, []token{newToken("ann", s, Operator), newToken("", s, Operator), newToken("TOKEN", s, Operator)}, tokens, s)
	}
}
