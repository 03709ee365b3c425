//go:build deploy

package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// tool runs a program that .ci/tool provides, and returns its output.
func tool(t *testing.T, name string, args ...string) ([]byte, error) {
	t.Helper()
	path, err := exec.Command("../../.ci/tool", name).Output()
	require.NoError(t, err, name)
	cmd := exec.Command(strings.TrimSpace(string(path)), args...)
	// Compose would prefer these variables to those of a test's file.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "LEDGERKV_") })
	cmd.Env = append(cmd.Env, "KUBECACHEDIR="+t.TempDir())
	output, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %s%s", err, output, exit.Stderr)
	}
	return output, err
}

const (
	chartDir = "../../deploy/helm"
	// requiredValues precede the values of each test.
	requiredValues = "image.tag=test,clusterSecretName=secret,"
	// withoutTLS and withCertificates take the place of the secret.
	withoutTLS       = "clusterSecretName=,insecure=true"
	withCertificates = "clusterSecretName=,tls.secretName=certs"
)

// object has the fields of Kubernetes objects that the tests read.
type object struct {
	Kind     string
	Metadata struct {
		Name        string
		Annotations map[string]string
	}
	Data map[string]string
	Spec struct {
		Endpoints []scrape
		Replicas  int
		Template  struct {
			Metadata struct{ Annotations map[string]string }
			Spec     struct {
				Containers []container
				Account    string `yaml:"serviceAccountName"`
				Grace      int    `yaml:"terminationGracePeriodSeconds"`
			}
		}
	}
}

type container struct {
	Args []string
	Env  []struct {
		Name, Value string
		From        struct {
			Secret secretKey `yaml:"secretKeyRef"`
		} `yaml:"valueFrom"`
	}
	Readiness probe `yaml:"readinessProbe"`
	Liveness  probe `yaml:"livenessProbe"`
	Mounts    []struct {
		Path string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
}

type secretKey struct{ Name, Key string }

// scrape is an endpoint of a ServiceMonitor.
type scrape struct {
	Path, Scheme  string
	Authorization struct{ Credentials secretKey }
}

type probe struct {
	Get struct{ Path, Scheme string } `yaml:"httpGet"`
}

// release runs the pods of the chart as processes. Names and ports become ports on loopback, and
// each mounted volume a directory.
type release struct {
	t       *testing.T
	dir     string
	bases   [2]int
	objects map[string]object // by kind
	pods    map[int]*proc
	// image is the program of the pods that start next.
	image string
	// secrets has the keys of the Secrets that no pod mounts.
	secrets map[secretKey]string
}

func newRelease(t *testing.T) *release {
	r := &release{
		t: t, dir: t.TempDir(), bases: [2]int{freeBase(t), freeBase(t)}, pods: map[int]*proc{}, image: os.Args[0],
		secrets: map[secretKey]string{{"metrics", "token"}: strings.TrimSpace(succeed(t, "secret"))},
	}
	require.NoError(t, os.MkdirAll(filepath.Dir(r.secretFile()), 0o700))
	writeSecret(t, r.secretFile(), succeed(t, "secret"))
	return r
}

func (r *release) secretFile() string { return filepath.Join(r.volume("/cluster-secret", 0), "secret") }

// withSecret returns a session that has the cluster's secret, and the first three pods as its endpoints.
func (r *release) withSecret() session {
	endpoints := r.address(0, 0) + "," + r.address(1, 0) + "," + r.address(2, 0)
	return session{t: r.t, endpoints: endpoints, flags: []string{"--secret-file", r.secretFile()}}
}

// upgrade lints and renders the chart, and starts the pods that are not running.
func (r *release) upgrade(values string) {
	r.apply(values)
	r.reconcile()
}

// apply changes the objects, but no pod.
func (r *release) apply(values string) {
	_, err := tool(r.t, "helm", "lint", "--strict", chartDir, "--set="+requiredValues+values)
	require.NoError(r.t, err)
	rendered, err := r.render(values)
	require.NoError(r.t, err)
	r.objects = map[string]object{}
	for documents := yaml.NewDecoder(bytes.NewReader(rendered)); ; {
		var o object
		if err = documents.Decode(&o); err != nil {
			break
		}
		if !strings.Contains(o.Metadata.Name, "-rollback-to-") { // The step "kubernetes" tests those ConfigMaps.
			r.objects[o.Kind] = o
		}
	}
	require.ErrorIs(r.t, err, io.EOF)
}

// address returns where a pod's port is. The ports are numbered client, peer, admin and etcd.
func (r *release) address(pod, port int) string {
	return fmt.Sprintf("127.0.0.1:%d", r.bases[pod/3]+10*(pod%3+1)+port+1)
}

func (r *release) volume(path string, pod int) string {
	if path == "/tls" || path == "/backup" || path == "/identity" || path == "/cluster-secret" { // all pods share these
		return filepath.Join(r.dir, path)
	}
	return filepath.Join(r.dir, fmt.Sprint(pod), path)
}

// reconcile starts the missing pods, and waits until all pass their probes.
func (r *release) reconcile() {
	set := r.objects["StatefulSet"].Spec
	c := set.Template.Spec.Containers[0]
	for pod := range set.Replicas {
		if r.pods[pod] == nil {
			r.pods[pod] = r.start(pod, c)
		}
	}
	for pod := range set.Replicas {
		r.awaitProbes(pod, c)
	}
}

func (r *release) awaitProbes(pod int, c container) {
	r.pods[pod].line(r.t, fmt.Sprintf("ledgerkv-%d pid=", pod))
	for _, p := range []probe{c.Liveness, c.Readiness} {
		eventually(r.t, fmt.Sprintf("%s of pod %d", p.Get.Path, pod), func() bool { return r.probe(pod, p) == http.StatusOK })
	}
}

// probe returns the status that a kubelet gets.
func (r *release) probe(pod int, p probe) int {
	code, _ := adminPage(r.t, p.Get.Scheme, r.address(pod, 2), p.Get.Path, "")
	return code
}

func (r *release) start(pod int, c container) *proc {
	local := r.mount(pod, c)
	var args []string
	for _, a := range c.Args {
		args = append(args, local.Replace(a))
	}
	var env []string
	for _, variable := range c.Env {
		value := cmp.Or(r.secrets[variable.From.Secret], local.Replace(variable.Value))
		env = append(env, variable.Name+"="+value)
	}
	return startWith(r.t, env, r.image, args...)
}

// mount prepares a pod's volumes, and returns what translates its paths and addresses.
func (r *release) mount(pod int, c container) *strings.Replacer {
	name := fmt.Sprintf("ledgerkv-%d", pod)
	places := []string{"$(POD)", name, "127.0.0.1:7411", r.address(pod, 0)}
	for _, m := range c.Mounts {
		require.NoError(r.t, os.MkdirAll(r.volume(m.Path, pod), 0o700))
		places = append(places, m.Path, r.volume(m.Path, pod))
	}
	for i, port := range []int{7411, 7412, 7413, 2379} {
		places = append(places, fmt.Sprintf("0.0.0.0:%d", port), r.address(pod, i))
		for other := range 5 {
			places = append(places, fmt.Sprintf("ledgerkv-%d.ledgerkv-nodes.shop.svc:%d", other, port), r.address(other, i))
		}
	}
	// The name of the headless Service stands for the pods' addresses.
	places = append(places, "ledgerkv-nodes.shop.svc:7412", r.address(0, 1)+`","`+r.address(1, 1)+`","`+r.address(2, 1))
	local := strings.NewReplacer(places...)
	for file, text := range r.objects["ConfigMap"].Data {
		path := filepath.Join(r.volume("/etc/ledgerkv", pod), file)
		require.NoError(r.t, os.WriteFile(path, []byte(local.Replace(text)), 0o600))
	}
	return local
}

// kill ends pods as a power cut would.
func (r *release) kill(pods ...int) {
	for _, pod := range pods {
		r.pods[pod].signal(r.t, syscall.SIGKILL)
		<-r.pods[pod].done
		delete(r.pods, pod)
	}
}

// loseVolume kills a pod and waits until it is ready again on an empty volume.
func (r *release) loseVolume(pod int) {
	r.kill(pod)
	require.NoError(r.t, os.RemoveAll(r.volume("/data", pod)))
	r.reconcile()
}

// awaitVoters waits until both groups have this many members, which all vote.
func awaitVoters(s session, n int) {
	eventually(s.t, fmt.Sprint(n, " voters"), func() bool {
		list := s.run("member", "list").out
		return strings.Count(list, "voter") == 2*n && !strings.Contains(list, "learner")
	})
}

func TestChartScalesAndRejoins(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	s := r.withSecret()
	r.upgrade("replicas=3")
	s.good("put", "order", "paid")
	before := r.objects["StatefulSet"].Spec.Template
	r.upgrade("replicas=5,clusterID=" + s.awaitCatalog(3))
	require.Equal(t, before, r.objects["StatefulSet"].Spec.Template, "scaling restarts no pod")
	awaitVoters(s, 5)
	r.loseVolume(1)
	r.loseVolume(4)
	r.kill(0, 1, 2, 3, 4)
	r.reconcile()
	awaitVoters(s, 5)

	s.good("member", "remove", "ledgerkv-4")
	s.good("member", "remove", "ledgerkv-3")
	r.kill(3, 4)
	r.upgrade("replicas=3")
	awaitVoters(s, 3)
	require.Equal(t, "paid", s.good("get", "order"))
}

func TestChartWithAClusterIDFoundsNoSecondCluster(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	const values = "config.admin_access.status=open" // so that /readyz gives its reasons without an identity
	r.upgrade(values)
	id := r.withSecret().awaitCatalog(3)
	r.upgrade(values + ",clusterID=" + id)
	r.kill(0, 1, 2)
	for pod := range 3 {
		require.NoError(t, os.RemoveAll(r.volume("/data", pod)))
		r.start(pod, r.objects["StatefulSet"].Spec.Template.Spec.Containers[0]).line(t, "ledgerkv-")
	}
	for pod := range 3 {
		eventually(t, "the pod has reached the others, and founds no cluster", func() bool {
			code, text := adminPage(t, "https", r.address(pod, 2), "/readyz", "")
			require.Equal(t, http.StatusServiceUnavailable, code)
			return strings.Contains(text, "expects cluster "+id) && !strings.Contains(text, "connection refused")
		})
	}
}

func TestChartGrowsFromOneNode(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	s := r.withSecret()
	s.endpoints = r.address(0, 0) + "," + r.address(1, 0)
	r.upgrade("replicas=1,initialReplicas=1")
	s.good("put", "order", "paid")
	r.upgrade("replicas=3,initialReplicas=1")
	awaitVoters(s, 3)
	r.loseVolume(0)
	awaitVoters(s, 3)
	s.endpoints = r.address(0, 0)
	require.Equal(t, "paid", s.good("get", "order"))
}

func TestChartWithAllFeatures(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	certs := r.volume("/tls", 0)
	commands := [][]string{{"ca", "--cluster", "ledgerkv"}, {"client", "root"}}
	for pod := range 5 {
		commands = append(commands, []string{"node", fmt.Sprintf("ledgerkv-%d", pod), "127.0.0.1"})
	}
	for _, args := range commands {
		made := run(append(append([]string{"cert"}, args...), "--dir", certs)...)
		require.Zero(t, made.status, made.err)
	}
	r.upgrade(withCertificates + ",replicas=5,etcd.enabled=true," + withMonitoring + ",backup.claimName=backups," +
		"backup.interval=200ms,config.limits.cache_bytes=16Mi,separateMachines=false")
	s := session{t: t, endpoints: r.address(4, 0), flags: []string{"--tls-ca", filepath.Join(certs, "ca.crt"),
		"--tls-cert", filepath.Join(certs, "root.crt"), "--tls-key", filepath.Join(certs, "root.key")}}
	awaitVoters(s, 5)
	s.good("put", "order", "paid")
	require.Contains(t, r.scrape(4), "ledgerkv_certificate_expiry_time_seconds")
	require.Contains(t, securePage(r.address(4, 3), "/health"), "certificate required", "the etcd port has TLS")
	eventually(t, "a backup", func() bool { return run("backup", "verify", r.volume("/backup", 0)).status == 0 })
}

func TestChartRefusesWrongValues(t *testing.T) {
	t.Parallel()
	for values, reason := range map[string]string{
		"image.tag=":              "set image.tag",
		"image.tag=-1":            "image/tag",
		"replicas=4":              "must be odd",
		"replicas=1":              "cannot be less than initialReplicas",
		"clusterID=mine":          "clusterID",
		"recovery.action=recover": "set clusterID",
		"recovery.time=1h":        "no action",
		"replica=5":               "replica",
		"backup.to=/backups":      "must be a URL",
		"config.cluster=mine":     "config.cluster is set by the chart",

		withoutTLS + ",voters=3":                        "voters needs clusterSecretName",
		"voters=2,clusterSecretName=s":                  "voters",
		"voters=5,clusterSecretName=s":                  "cannot be less than voters",
		"voters=3,clusterSecretName=s,tls.secretName=c": "set tls.onlyCA",
		withCertificates + ",tls.onlyCA=true":           "tls.onlyCA needs",
	} {
		_, err := tool(t, "helm", "template", "ledgerkv", chartDir, "--set="+requiredValues+values)
		require.ErrorContains(t, err, reason, values)
	}
}

func TestChartKeepsTheInstanceOfARecreatedPod(t *testing.T) {
	rendered, err := newRelease(t).render(withMonitoring)
	require.NoError(t, err)
	require.Regexp(t, `\[__meta_kubernetes_namespace, __meta_kubernetes_pod_name\]\s+separator: /\s+targetLabel: instance`,
		string(rendered))
}
