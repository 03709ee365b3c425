//go:build unix

package remote

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"
)

// useProcess makes a script the credential_process. line is the setting's value, with %s for the script's path. It
// returns a function that reads the script's log, which has a line with the arguments of each run.
func useProcess(t *testing.T, line, script string) (runs func() string) {
	path := filepath.Join(t.TempDir(), "my keys#1;2")
	require.NoError(t, os.WriteFile(path, []byte("#!/bin/sh\necho \"$#:$*\" >>\"$0.log\"\n"+script+"\n"), 0o700))
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	t.Setenv("AWS_CONFIG_FILE", writeFile(t, "[default]\ncredential_process = "+fmt.Sprintf(line, path)))
	return func() string {
		log, err := os.ReadFile(path + ".log")
		require.NoError(t, err)
		return string(log)
	}
}

func printKeys(more string) string {
	return `echo '{"Version": 1, "AccessKeyId": "from-process", "SecretAccessKey": "` + testSecret + `"` + more + `}'`
}

func TestACredentialProcessMayBeQuotedAndRunsOnceForManyRequests(t *testing.T) {
	signed := signedWith(t, "Credential=from-process/")
	for line, want := range map[string]string{
		`"%s"`: "0:\n", `'%s' # it's mine`: "0:\n", `"%s" --name "a b" c#d ; old`: "3:--name a b c#d\n",
		`"%s" --name "a b"`: "2:--name a b\n",
	} {
		storage := scripted(t, signed, signed)
		runs := useProcess(t, line, printKeys(""))
		require.NoError(t, storage.Put(t.Context(), "a", nil), line)
		require.NoError(t, storage.Put(t.Context(), "b", nil), line)
		require.Equal(t, want, runs(), line)
	}
}

func TestACredentialProcessRunsAgainBeforeItsKeysExpire(t *testing.T) {
	isolate(t)
	inAnHour := fmt.Sprintf(`, "Expiration": %q`, time.Now().Add(time.Hour).Format(time.RFC3339))
	for expiry, life := range map[string]time.Duration{"": processKeysLast, inAnHour: time.Hour} {
		runs := useProcess(t, `"%s"`, printKeys(expiry))
		var passed time.Duration
		provider := new(keyProvider)
		provider.CurrentTime = func() time.Time { return time.Now().Add(passed) }
		keys := credentials.New(provider)
		for half, want := range []string{"0:\n", "0:\n", "0:\n0:\n"} {
			passed = time.Duration(half) * life / 2
			_, err := keys.GetWithContext(nil)
			require.NoError(t, err)
			require.Equal(t, want, runs())
		}
	}
}

func TestAFailedCredentialProcessIsReportedWithoutItsKeys(t *testing.T) {
	isolate(t)
	for script, want := range map[string]string{
		printKeys("") + " >&2; exit 3": "exit status 3",
		printKeys(","):                 "expected it to print",
		"echo {}":                      "expected it to print",
	} {
		useProcess(t, `"%s"`, script)
		_, err := newCredentials(false, "").GetWithContext(nil)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), testSecret)
	}
	useProcess(t, `"%s`, "")
	_, err := newCredentials(false, "").GetWithContext(nil)
	require.ErrorContains(t, err, "matching quotes")

	useProcess(t, `"%s"`, "exec sleep 100")
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err = newCredentials(false, "").GetWithContext(&credentials.CredContext{Context: ctx})
	require.ErrorIs(t, err, context.DeadlineExceeded)
}

func TestACredentialProcessMaySignForAChainOfRoles(t *testing.T) {
	isolate(t)
	mock := mockAWS(t)
	runs := useProcess(t, `"%s"`+"\n"+roleProfile("first", "source_profile = default")+
		roleProfile("second", "source_profile = first"), printKeys(""))
	t.Setenv("AWS_PROFILE", "second")
	require.NoError(t, putTwice(t, ""))
	require.Equal(t, []string{"from-process assumes first", "first assumes second", "second puts", "second puts"},
		mock.requests())
	require.Equal(t, "0:\n", runs())
}
