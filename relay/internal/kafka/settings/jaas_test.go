package settings

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/text/secret"
)

func TestReadJAAS_AsJavaDoes(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]saslSettings{
		`org.apache.kafka.common.security.scram.ScramLoginModule required username="a" password='b c' tokenauth=true;`:                {username: "a", password: secret.New("b c"), tokenAuth: true},
		"org.apache.kafka.common.security.plain.PlainLoginModule  required\n  username=plain\n  password = \"a\\\"b\\\\c\\101\\n\" ;": {username: "plain", password: secret.New("a\"b\\cA\n")},
		`x.OAuthBearerLoginModule REQUIRED clientId="id" clientSecret="s" scope="all" extension_pool="p";`:                            {clientID: "id", clientSecret: secret.New("s"), scope: "all", extensions: map[string]string{"pool": "p"}},
		`x.OAuthBearerLoginModule required;`:       {},
		`x.PlainLoginModule required username="";`: {},
	} {
		var got saslSettings
		require.NoError(t, got.readJAAS(line), line)
		want.module = got.module
		require.Equal(t, want, got, line)
	}
}

func FuzzReadJAAS(f *testing.F) {
	f.Add(`a.PlainLoginModule required username="u" password="p\"\\\101";`)
	f.Add(`a required x=`)
	f.Add("\"\\")
	f.Fuzz(func(t *testing.T, line string) {
		var s saslSettings
		if err := s.readJAAS(line); err == nil && s.module == "" && !strings.Contains(line, `""`) && !strings.Contains(line, `''`) {
			t.Errorf("accepted without a module: %q", line)
		}
	})
}
