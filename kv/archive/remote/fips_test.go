package remote

import (
	"crypto/fips140"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestNothingPanicsInStrictFIPSMode(t *testing.T) {
	if !fips140.Enforced() { // The mode is fixed when a process starts.
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), "GODEBUG=fips140=only")
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return
	}
	storage := scripted(t, func(_ http.ResponseWriter, r *http.Request) {
		sum := sha256.Sum256([]byte("content"))
		assert.Equal(t, base64.StdEncoding.EncodeToString(sum[:]), r.Header.Get("X-Amz-Checksum-Sha256"))
	}, respond("content"), page(t, "", ""), refuse(404, "NoSuchKey"))
	require.NoError(t, storage.Put(t.Context(), "a", []byte("content")))
	_, err := storage.Get(t.Context(), "a")
	require.NoError(t, err)
	_, err = storage.List(t.Context(), "data")
	require.NoError(t, err)
	require.NoError(t, storage.Delete(t.Context(), "a"))

	const cause = "fips140=only"
	t.Setenv("AWS_SECRET_ACCESS_KEY", "123456789")
	_, err = Open("s3://backups")
	require.ErrorContains(t, err, cause)

	mockAWS(t)
	const sso = "sso_account_id = 1\nsso_role_name = r\n"
	const portal = "sso_region = eu-west-1\nsso_start_url = https://sso.invalid\n"
	t.Setenv("AWS_CONFIG_FILE", writeFile(t, "[profile short]\naws_access_key_id = a\naws_secret_access_key = 123456789\n"+
		"[profile long]\naws_access_key_id = a\naws_secret_access_key = 1234567890\n"+
		roleProfile("from-short", "source_profile = short")+roleProfile("from-long", "source_profile = long")+
		"[profile old-sso]\n"+sso+portal+"[profile sso]\nsso_session = s\n"+sso+"[sso-session s]\n"+portal))
	for profile, want := range map[string]string{
		"short": cause, "from-short": cause, "long": "", "from-long": "", "sso": "FIPS", "old-sso": "FIPS",
	} {
		t.Setenv("AWS_PROFILE", profile)
		if err := putTwice(t, ""); want == "" {
			require.NoError(t, err, profile)
		} else {
			require.ErrorContains(t, err, want, profile)
		}
	}

	_, _, err = Encrypt("age1")
	require.ErrorContains(t, err, cause)
	_, err = Decrypt("key.txt")
	require.ErrorContains(t, err, cause)
}
