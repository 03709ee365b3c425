package remote

import (
	"context"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// These tests script the faults that a real server doesn't produce on demand. The tests against a real
// one are in rclone_test.go.

// scripted returns a storage whose server answers each request with the next handler, and expects
// exactly that many requests.
func scripted(t *testing.T, handlers ...http.HandlerFunc) archive.Storage {
	isolate(t)
	return scriptedWith(t, "", handlers...)
}

// scriptedWith adds parameters to the URL. Every connection of the storage, including those for
// credentials, goes to the scripted server, whatever its address.
func scriptedWith(t *testing.T, parameters string, handlers ...http.HandlerFunc) archive.Storage {
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Last-Modified", "Thu, 01 Jan 2026 00:00:00 GMT")
		handlers[min(int(requests.Add(1)), len(handlers))-1](w, r)
	}))
	t.Cleanup(func() {
		server.Close()
		assert.EqualValues(t, len(handlers), requests.Load(), "requests")
	})
	endpoint := strings.Replace(server.URL, "127.0.0.1", "localhost", 1)
	storage, err := Open("s3://backups/orders?endpoint=" + endpoint + parameters)
	require.NoError(t, err)
	transport := storage.(*s3).transport
	transport.Proxy = nil
	transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
	}
	return storage
}

func refuse(status int, code string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>refused</Message></Error>", code)
	}
}

func respond(body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) }
}

// breakOff sends the start of a longer response.
func breakOff(start string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "1000")
		fmt.Fprint(w, start)
	}
}

// page responds with one page of a listing, to a request that must have a continuation token.
func page(t *testing.T, token, next string, keys ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		assert.Equal(t, token, r.URL.Query().Get("continuation-token"))
		assert.Equal(t, "orders/data/", r.URL.Query().Get("prefix"))
		fmt.Fprintf(w, "<ListBucketResult><IsTruncated>%t</IsTruncated>", next != "")
		for _, key := range keys {
			fmt.Fprintf(w, "<Contents><Key>orders/%s</Key></Contents>", key)
		}
		fmt.Fprintf(w, "<NextContinuationToken>%s</NextContinuationToken></ListBucketResult>", next)
	}
}

func TestPutIsRetriedWithItsWholeBodyAndChecksums(t *testing.T) {
	hangUp := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	accept := func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		sum := md5.Sum(body)
		assert.Equal(t, "PUT /backups/orders/data/a content", fmt.Sprintf("%s %s %s", r.Method, r.URL, body))
		assert.Equal(t, base64.StdEncoding.EncodeToString(sum[:]), r.Header.Get("Content-Md5"))
		assert.Equal(t, fmt.Sprintf("%x", sha256.Sum256(body)), r.Header.Get("X-Amz-Content-Sha256"))
	}
	for _, fault := range []http.HandlerFunc{
		refuse(503, "SlowDown"), refuse(500, "InternalError"), refuse(400, "RequestTimeout"), hangUp,
	} {
		require.NoError(t, scripted(t, fault, accept).Put(t.Context(), "data/a", []byte("content")))
	}
}

func TestOnlyADenialIsALackOfPermission(t *testing.T) {
	require.ErrorIs(t, scripted(t, refuse(403, "AccessDenied")).Put(t.Context(), "a", nil), fs.ErrPermission)
	err := scripted(t, refuse(403, "QuotaExceeded")).Put(t.Context(), "a", nil)
	require.ErrorContains(t, err, "QuotaExceeded")
	require.NotErrorIs(t, err, fs.ErrPermission)
}

func TestOnlyAMissingKeyIsAMissingFile(t *testing.T) {
	_, err := scripted(t, refuse(404, "NoSuchKey")).Get(t.Context(), "a")
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.NoError(t, scripted(t, refuse(404, "NoSuchKey")).Delete(t.Context(), "a"))
	for code, status := range map[string]int{"NoSuchBucket": 404, "AccessDenied": 403} {
		_, err := scripted(t, refuse(status, code)).Get(t.Context(), "a")
		require.ErrorContains(t, err, code)
		require.NotErrorIs(t, err, fs.ErrNotExist)
		require.ErrorContains(t, scripted(t, refuse(status, code)).Delete(t.Context(), "a"), code)
	}
}

func TestABrokenDownloadIsRepeatedAndNeverReturned(t *testing.T) {
	data, err := scripted(t, breakOff("con"), respond("content")).Get(t.Context(), "a")
	require.NoError(t, err)
	require.Equal(t, "content", string(data))
	data, err = scripted(t, breakOff("con"), breakOff("con"), breakOff("con")).Get(t.Context(), "a")
	require.ErrorContains(t, err, "unexpected EOF")
	require.Nil(t, data)
}

func TestAListingIsCompleteOrFails(t *testing.T) {
	first := page(t, "", "2", "data/", "data/a")
	names, err := scripted(t,
		first, breakOff("<ListBucketResult>"),
		first, refuse(503, "SlowDown"), page(t, "2", "3"), page(t, "3", "", "data/b/c"),
	).List(t.Context(), "data")
	require.NoError(t, err)
	require.Equal(t, []string{"data/a", "data/b/c"}, names)

	names, err = scripted(t, first, refuse(403, "AccessDenied")).List(t.Context(), "data")
	require.ErrorContains(t, err, "AccessDenied")
	require.Nil(t, names)

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = scripted(t).List(ctx, "data")
	require.ErrorIs(t, err, context.Canceled)
}

func TestAStalledCallEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		err := new(s3).call(t.Context(), func(ctx context.Context, progress func()) error {
			time.Sleep(stallTimeout - time.Second)
			progress()
			<-ctx.Done()
			return ctx.Err()
		})
		require.ErrorIs(t, err, errStalled)
		require.Equal(t, 2*stallTimeout-time.Second, time.Since(began))
	})
}

func TestCredentialsAreRequiredAndMayComeFromAFile(t *testing.T) {
	storage := scripted(t, func(_ http.ResponseWriter, r *http.Request) {
		assert.Contains(t, r.Header.Get("Authorization"), "Credential=from-file/")
	})
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	require.ErrorIs(t, storage.Put(t.Context(), "a", nil), errNoCredentials)

	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", writeFile(t, "[default]\naws_secret_access_key "+testSecret+"\n"))
	err := storage.Put(t.Context(), "a", nil)
	require.ErrorIs(t, err, errNoCredentials)
	require.NotContains(t, err.Error(), testSecret)

	t.Setenv("AWS_SHARED_CREDENTIALS_FILE",
		writeFile(t, "[default]\naws_access_key_id=from-file\naws_secret_access_key="+testSecret+"\n"))
	require.NoError(t, storage.Put(t.Context(), "a", nil))
}

func signedWith(t *testing.T, part string) http.HandlerFunc {
	return func(_ http.ResponseWriter, r *http.Request) { assert.Contains(t, r.Header.Get("Authorization"), part) }
}

func TestTheBucketMayBeOutsideTheRegionOfTheEnvironment(t *testing.T) {
	isolate(t)
	t.Setenv("AWS_REGION", "us-west-2")
	for code, status := range map[string]int{"PermanentRedirect": 301, "AuthorizationHeaderMalformed": 400} {
		redirect := func(w http.ResponseWriter, r *http.Request) {
			signedWith(t, "/us-west-2/")(w, r)
			w.Header().Set("X-Amz-Bucket-Region", "eu-north-1")
			refuse(status, code)(w, r)
		}
		storage := scriptedWith(t, "", redirect, signedWith(t, "/eu-north-1/"), signedWith(t, "/eu-north-1/"))
		require.NoError(t, storage.Put(t.Context(), "a", []byte("x")))
		require.NoError(t, storage.Put(t.Context(), "b", []byte("x")))
	}
}

func TestAddressingCanBeSelected(t *testing.T) {
	isolate(t)
	for addressing, want := range map[string]string{
		"virtual": `^backups\.localhost:\d+/orders/a$`, "path": `^localhost:\d+/backups/orders/a$`,
	} {
		storage := scriptedWith(t, "&addressing="+addressing, func(_ http.ResponseWriter, r *http.Request) {
			assert.Regexp(t, want, r.Host+r.URL.Path)
		})
		require.NoError(t, storage.Put(t.Context(), "a", nil))
	}
}

func TestAnExpiredLoginIsReportedAsSuch(t *testing.T) {
	storage := scripted(t)
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	t.Setenv("AWS_CONFIG_FILE", writeFile(t, "[default]\nsso_session=work\nsso_account_id=1\nsso_role_name=backup\n"+
		"[sso-session work]\nsso_region=eu-west-1\nsso_start_url=https://sso.invalid\n"))
	cache := filepath.Join(os.Getenv("HOME"), ".aws", "sso", "cache")
	require.NoError(t, os.MkdirAll(cache, 0o700))
	token := filepath.Join(cache, fmt.Sprintf("%x.json", sha1.Sum([]byte("work"))))
	require.NoError(t, os.WriteFile(token, []byte(`{"accessToken": "a", "expiresAt": "2001-01-01T00:00:00Z"}`), 0o600))
	require.ErrorContains(t, storage.Put(t.Context(), "a", nil), "SSO token is expired")
}
