package remote

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestKeysInAnAWSFileAreReadWhole(t *testing.T) {
	isolate(t)
	for written, want := range map[string]string{
		"a#b": "a#b", "a;b": "a;b", "#ab": "#ab", ";ab;": ";ab;", `ab\`: `ab\`, "`ab": "`ab", "`a`b": "`a`b",
		`"""ab`: `"""ab`, `a"b'`: `a"b'`, "a=b:c d": "a=b:c d",
		"ab # old": "ab", "ab\t;old": "ab", "a#b ; old # older": "a#b", `ab # C:\`: "ab",
		`"ab"`: "ab", `'a#b'`: "a#b", `"a #b" # old`: "a #b", `"ab";old`: "ab", "`a#b`": "a#b", `"""a;b"""`: "a;b",
		"a\\\n  b\\\n  c": "abc",
	} {
		t.Setenv("AWS_SHARED_CREDENTIALS_FILE", writeFile(t, "[default] # mine\naws_secret_access_key = "+written+
			"\naws_access_key_id:"+written+"\naws_session_token = # none\n"))
		keys, err := new(userCredentials).fromProfile(nil, "default")
		if assert.NoError(t, err, written) {
			assert.Equal(t, []string{want, want}, []string{keys.AccessKeyID, keys.SecretAccessKey})
			assert.Empty(t, keys.SessionToken)
		}
	}
}

func TestNamesInAnAWSFileMayBeSpelledAsForItsTools(t *testing.T) {
	isolate(t)
	for _, section := range []string{"[profile my work]", "[profile 'my work']", `[profile  "my work" ]`} {
		t.Setenv("AWS_CONFIG_FILE", writeFile(t, "[default]\naws_access_key_id=other\naws_secret_access_key=other\n"+
			section+"\nAWS_ACCESS_KEY_ID=Id\nAWS_Secret_Access_Key=A#b\ns3 =\n  addressing_style = path\n"))
		keys, err := new(userCredentials).fromProfile(nil, "my work")
		require.NoError(t, err, section)
		require.Equal(t, []string{"Id", "A#b"}, []string{keys.AccessKeyID, keys.SecretAccessKey})
	}
}
