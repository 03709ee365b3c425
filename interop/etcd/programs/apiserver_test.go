package programs

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

const (
	objects = 10_000
	writers = 16
)

// resources get half of the objects each. Watches of the first are served by the API server's
// cache, those of the second by the store.
var resources = []string{"configmaps", "secrets"}

// TestKubeAPIServer creates and watches objects while the leader is killed and each node restarted.
// Each object has to be seen once, in order, and with the version that a list then shows.
func TestKubeAPIServer(t *testing.T) {
	c := startCluster(t, 3)
	api := startAPIServer(t, c, "--watch-cache-sizes="+resources[1]+"#0")
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	spawn := func(task func() error) {
		running.Go(func() {
			if err := task(); err != nil {
				t.Error(err)
				cancel()
			}
		})
	}
	seen := make([]map[string]int64, len(resources))
	for i, resource := range resources {
		_, version := api.list(t, resource)
		spawn(func() (err error) {
			seen[i], err = api.watch(ctx, resource, version)
			return err
		})
	}

	began := time.Now()
	createThroughFaults(ctx, c, func(i int) error { return api.create(ctx, resources[i%len(resources)], fmt.Sprint("o", i)) })
	for _, resource := range resources {
		require.NoError(t, api.create(ctx, resource, lastObject))
	}
	running.Wait()
	require.NoError(t, ctx.Err())
	t.Logf("%d objects in %v; %d creations repeated, %d watches resumed",
		objects, time.Since(began).Round(time.Second), api.repeated.Load(), api.resumed.Load())
	for i, resource := range resources {
		listed, _ := api.list(t, resource)
		require.Equal(t, objects/len(resources)+1, len(listed))
		require.Equal(t, listed, seen[i])
	}
}

// createThroughFaults creates an equal share of the objects around each stop and start of a node.
func createThroughFaults(ctx context.Context, c *cluster, create func(i int) error) {
	var down *node
	restart := func() { c.start(down); c.awaitHealth() }
	faults := []func(){func() { down = c.leader(); down.stop(os.Kill) }, restart}
	for _, n := range c.nodes {
		faults = append(faults, func() { down = n; require.NoError(c.t, n.stop(syscall.SIGTERM)) }, restart)
	}
	share := objects / len(faults)
	for round, fault := range faults {
		var next atomic.Int64
		var running sync.WaitGroup
		failures := make([]error, writers)
		busy, setBusy := context.WithCancel(ctx)
		for w := range writers {
			running.Go(func() {
				defer setBusy()
				for i := int(next.Add(1)); i <= share && failures[w] == nil; i = int(next.Add(1)) {
					if i == share/4 {
						setBusy()
					}
					failures[w] = create(round*share + i)
				}
			})
		}
		<-busy.Done()
		setBusy()
		fault()
		running.Wait()
		require.NoError(c.t, cmp.Or(failures...))
	}
}

// lastObject ends a watch.
const lastObject = "last"

// apiServer is a client of a kube-apiserver.
type apiServer struct {
	*process
	command           []string
	dir               string
	address, token    string
	client            *http.Client
	repeated, resumed atomic.Int64
}

type object struct {
	Metadata struct {
		Name, Continue  string
		ResourceVersion int64 `json:",string"`
	}
	Items   []object // of a list
	Message string   // of an error
}

const namespace = "/api/v1/namespaces/default/"

func startAPIServer(t *testing.T, c *cluster, flags ...string) *apiServer {
	program := cmp.Or(os.Getenv("KUBE_APISERVER"), "kube-apiserver")
	t.Log(run(t, program, "--version"))
	// It makes its own certificate.
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, MaxIdleConnsPerHost: writers}
	api := &apiServer{address: testproc.Address(t), token: rand.Text(), client: &http.Client{Transport: transport}}
	dir := t.TempDir()
	api.dir = dir
	keyFile, tokenFile := filepath.Join(dir, "accounts.key"), filepath.Join(dir, "tokens.csv")
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	block := &pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}
	require.NoError(t, os.WriteFile(keyFile, pem.EncodeToMemory(block), 0o600))
	require.NoError(t, os.WriteFile(tokenFile, []byte(api.token+",test,1,system:masters\n"), 0o600))
	host, port, _ := net.SplitHostPort(api.address)
	api.command = append([]string{program}, flags...)
	api.command = append(api.command, "--etcd-servers="+c.urls(),
		"--bind-address="+host, "--advertise-address="+host, "--secure-port="+port, "--endpoint-reconciler-type=none",
		"--cert-dir="+dir, "--token-auth-file="+tokenFile, "--authorization-mode=RBAC",
		"--service-cluster-ip-range=192.0.2.0/24", "--service-account-issuer=https://"+api.address,
		"--service-account-key-file="+keyFile, "--service-account-signing-key-file="+keyFile)
	api.start(t)
	return api
}

// start returns when the server is ready.
func (a *apiServer) start(t *testing.T) {
	a.process = start(t, a.command[0], a.command[1:]...)
	for _, path := range []string{"/readyz", namespace} {
		require.Eventually(t, func() bool {
			code, _, _ := a.call(t.Context(), http.MethodGet, path, "")
			return code == http.StatusOK
		}, waitLimit, 10*poll, path)
	}
}

func (a *apiServer) open(ctx context.Context, method, path, body string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, "https://"+a.address+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Authorization", "Bearer "+a.token)
	r.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		r.Header.Set("Content-Type", "application/merge-patch+json")
	}
	return a.client.Do(r)
}

func (a *apiServer) call(ctx context.Context, method, path, body string) (code int, answer []byte, err error) {
	r, err := a.open(ctx, method, path, body)
	if err != nil {
		return 0, nil, err
	}
	defer r.Body.Close()
	answer, err = io.ReadAll(r.Body)
	return r.StatusCode, answer, err
}

// create repeats a creation until the object is known to exist.
func (a *apiServer) create(ctx context.Context, resource, name string) error {
	body := fmt.Sprintf(`{"metadata": {"name": %q}, "data": {"k": %q}}`, name, strings.Repeat("v", 1024))
	for attempt := 0; ; attempt++ {
		code, answer, err := a.call(ctx, http.MethodPost, namespace+resource, body)
		switch {
		case err != nil:
			return err
		case code == http.StatusCreated, code == http.StatusConflict && attempt > 0:
			return nil
		case code < http.StatusInternalServerError:
			return fmt.Errorf("creating %s: %s", name, answer)
		}
		a.repeated.Add(1)
		time.Sleep(poll)
	}
}

// list returns the versions of the objects by name, and that of the list.
func (a *apiServer) list(t *testing.T, resource string) (map[string]int64, int64) {
	versions := map[string]int64{}
	for next := ""; ; {
		code, answer, err := a.call(t.Context(), http.MethodGet, namespace+resource+"?limit=500&continue="+url.QueryEscape(next), "")
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, code, "%s", answer)
		var page object
		require.NoError(t, json.Unmarshal(answer, &page))
		for _, item := range page.Items {
			versions[item.Metadata.Name] = item.Metadata.ResourceVersion
		}
		if next = page.Metadata.Continue; next == "" {
			return versions, page.Metadata.ResourceVersion
		}
	}
}

// watch returns the versions of the objects that are added after a version, up to lastObject. It
// resumes a watch that ends, but never lists: that would hide a lost event.
func (a *apiServer) watch(ctx context.Context, resource string, version int64) (map[string]int64, error) {
	seen := map[string]int64{}
	for ; ; a.resumed.Add(1) {
		r, err := a.open(ctx, http.MethodGet, fmt.Sprint(namespace, resource, "?watch=1&resourceVersion=", version), "")
		if err != nil {
			return nil, err
		}
		defer r.Body.Close()
		for events := json.NewDecoder(r.Body); ; {
			var e struct {
				Type   string
				Object object
			}
			if events.Decode(&e) != nil {
				break
			}
			added := e.Object.Metadata
			if e.Type != "ADDED" || added.ResourceVersion <= version || seen[added.Name] != 0 {
				return nil, fmt.Errorf("%s: expected a new object after version %d, found %+v (%s)", resource, version, e, r.Status)
			}
			seen[added.Name], version = added.ResourceVersion, added.ResourceVersion
			if added.Name == lastObject {
				return seen, nil
			}
		}
	}
}
