package programs

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestKubernetesRestartsWithManySecrets stores 62 MiB of Secrets on a node that has 48 MiB for answers.
// The API server asks for all of them in one page, and is not ready until it has them.
func TestKubernetesRestartsWithManySecrets(t *testing.T) {
	const secrets = 160
	api := startAPIServer(t, startCluster(t, 1, "--memory-budget=67108864"))
	value := strings.Repeat("v", 400<<10)
	for i := range secrets {
		body := fmt.Sprintf(`{"metadata": {"name": "s%d"}, "stringData": {"k": %q}}`, i, value)
		api.must(t, http.MethodPost, namespace+"secrets", body)
	}
	api.Kill()
	api.start(t)
	listed, _ := api.list(t, "secrets")
	require.Equal(t, secrets, len(listed))
}

// must makes a call that has to succeed, and returns the answer.
func (a *apiServer) must(t *testing.T, method, path, body string) []byte {
	t.Helper()
	code, answer, err := a.call(t.Context(), method, path, body)
	require.NoError(t, err)
	require.Less(t, code, http.StatusMultipleChoices, "%s %s: %s", method, path, answer)
	return answer
}

// kubeconfig writes a configuration that knows only this server, and returns its path.
func (a *apiServer) kubeconfig(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "kubeconfig")
	config := fmt.Sprintf(`{"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"clusters": [{"name": "test", "cluster": {"server": %q, "certificate-authority": %q}}],
		"users": [{"name": "test", "user": {"token": %q}}],
		"contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}`,
		"https://"+a.address, filepath.Join(a.dir, "apiserver.crt"), a.token)
	require.NoError(t, os.WriteFile(path, []byte(config), 0o600))
	return path
}

const chart = "../../../deploy/helm"

// release is a Helm release in a namespace of its own, which enforces the restricted Pod Security level.
type release struct {
	t                     *testing.T
	api                   *apiServer
	kubeconfig, namespace string
}

func newRelease(t *testing.T, api *apiServer, namespace string) *release {
	api.must(t, http.MethodPost, "/api/v1/namespaces", fmt.Sprintf(
		`{"metadata": {"name": %q, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}`, namespace))
	return &release{t: t, api: api, kubeconfig: api.kubeconfig(t), namespace: namespace}
}

func (r *release) try(command string, args ...string) (string, error) {
	all := []string{"--kubeconfig=" + r.kubeconfig, "--namespace=" + r.namespace, command, "ledgerkv"}
	return try("", cmp.Or(os.Getenv("HELM"), "helm"), append(all, args...)...)
}

func (r *release) helm(command string, args ...string) string {
	r.t.Helper()
	out, err := r.try(command, args...)
	require.NoError(r.t, err, out)
	return out
}

func (r *release) upgrade(values string) string {
	r.t.Helper()
	return r.helm("upgrade", chart, "--reuse-values", "--set="+values)
}

// refusesRollback checks that a rollback fails and changes nothing.
func (r *release) refusesRollback(revision string) {
	r.t.Helper()
	state := func() []any { return []any{r.get(r.statefulSet()).Spec, r.get(r.core("configmaps/ledgerkv")).Data} }
	before := state()
	out, err := r.try("rollback", revision)
	require.Error(r.t, err, out)
	require.Contains(r.t, out, "could-lose-the-majority")
	require.Equal(r.t, before, state())
	r.t.Log(out)
}

func (r *release) core(path string) string { return "/api/v1/namespaces/" + r.namespace + "/" + path }

func (r *release) statefulSet() string {
	return "/apis/apps/v1/namespaces/" + r.namespace + "/statefulsets/ledgerkv"
}

// resource has the fields of the chart's objects that the tests read.
type resource struct {
	Metadata struct{ UID string }
	Data     map[string]string
	Spec     struct {
		Replicas   int
		Containers []struct{ Image string }
		Resources  struct{ Requests struct{ Storage string } }
	}
}

func (r *release) get(path string) (found resource) {
	r.t.Helper()
	require.NoError(r.t, json.Unmarshal(r.api.must(r.t, http.MethodGet, path, ""), &found))
	return found
}

// await waits until reading an object has this status.
func (r *release) await(path string, status int) {
	r.t.Helper()
	require.Eventually(r.t, func() bool {
		code, _, _ := r.api.call(r.t.Context(), http.MethodGet, path, "")
		return code == status
	}, waitLimit, poll, path)
}

// pod waits until Kubernetes has admitted a pod. Its claim exists by then.
func (r *release) pod(n int) resource {
	r.t.Helper()
	path := r.core(fmt.Sprint("pods/ledgerkv-", n))
	r.await(path, http.StatusOK)
	return r.get(path)
}

// TestKubernetesWithHelm uses the chart on a control plane without machines. Pods and claims are
// created, but no pod runs.
func TestKubernetesWithHelm(t *testing.T) {
	for _, variable := range []string{"HELM_CACHE_HOME", "HELM_CONFIG_HOME", "HELM_DATA_HOME", "KUBECACHEDIR"} {
		t.Setenv(variable, t.TempDir())
	}
	api := startAPIServer(t, startCluster(t, 1))
	start(t, cmp.Or(os.Getenv("KUBE_CONTROLLER_MANAGER"), "kube-controller-manager"), "--kubeconfig="+api.kubeconfig(t),
		"--controllers=statefulset,serviceaccount,garbagecollector", "--leader-elect=false", "--secure-port=0")
	for name, test := range map[string]func(*testing.T, *release){
		"storage": growsVolumes, "rollback": guardsRollbacks, "voters": guardsRollbacksWithVoters,
		"manifest": admitsThePlainManifest, "secret": movesToASecret, "scaled": keepsItsScale,
	} {
		t.Run(name, func(t *testing.T) { test(t, newRelease(t, api, name)) })
	}
}

func growsVolumes(t *testing.T, r *release) {
	r.api.must(t, http.MethodPost, "/apis/storage.k8s.io/v1/storageclasses",
		`{"metadata": {"name": "grows"}, "provisioner": "example.com/none", "allowVolumeExpansion": true}`)
	notes := r.helm("install", chart, "--set=image.tag=20260301,replicas=1,initialReplicas=1,clusterSecretName=s",
		"--set=storage.className=grows")
	require.NotContains(t, notes, "--cascade=orphan")
	first := r.pod(0)
	require.Equal(t, "ledgerkv:20260301", first.Spec.Containers[0].Image)
	claim := r.core("persistentvolumeclaims/data-ledgerkv-0")
	r.api.must(t, http.MethodPatch, claim+"/status", `{"status": {"phase": "Bound"}}`) // as if it had a volume

	const patch = `{"spec":{"resources":{"requests":{"storage":"1024Gi"}}}}`
	notes = r.upgrade("storage.size=1024Gi")
	require.Contains(t, notes, "kubectl patch pvc --namespace storage data-ledgerkv-0 --patch '"+patch+"'")
	require.Contains(t, notes, "kubectl delete statefulset --namespace storage ledgerkv --cascade=orphan")
	r.api.must(t, http.MethodPatch, claim, patch)
	r.api.must(t, http.MethodDelete, r.statefulSet()+"?propagationPolicy=Orphan", "")
	r.await(r.statefulSet(), http.StatusNotFound)
	r.upgrade("storage.size=1024Gi")

	notes = r.upgrade("replicas=3")
	require.NotContains(t, notes, "kubectl patch", "Kubernetes stores the size as 1Ti")
	require.NotContains(t, notes, "--cascade=orphan")
	require.Equal(t, first.Spec.Containers, r.pod(2).Spec.Containers, "the reused tag is unchanged")
	require.Equal(t, "1Ti", r.get(r.core("persistentvolumeclaims/data-ledgerkv-2")).Spec.Resources.Requests.Storage)
	require.Equal(t, first.Metadata.UID, r.pod(0).Metadata.UID)
}

func guardsRollbacks(t *testing.T, r *release) {
	r.helm("install", chart, "--set=image.tag=a,replicas=1,initialReplicas=1,clusterSecretName=s")
	r.upgrade("replicas=3")
	r.refusesRollback("1")
	r.refusesRollback("1")
	r.helm("rollback", "2") // Helm leaves a refused rollback pending.
	r.upgrade("image.tag=b")
	r.helm("rollback")
	require.Contains(t, string(r.api.must(t, http.MethodGet, r.statefulSet(), "")), `"ledgerkv:a"`)
	r.refusesRollback("1")
	r.helm("rollback", "2")
	r.upgrade("replicas=1,removedMembers={ledgerkv-1,ledgerkv-2}")
	r.helm("rollback", "1")
	require.Equal(t, 1, r.get(r.statefulSet()).Spec.Replicas)
	r.helm("uninstall")
	require.NotContains(t, string(r.api.must(t, http.MethodGet, r.core("configmaps"), "")), "rollback")
}

func guardsRollbacksWithVoters(t *testing.T, r *release) {
	r.helm("install", chart, "--set=image.tag=a,replicas=1,initialReplicas=1,clusterSecretName=s")
	r.upgrade("voters=1,adopted=true")
	r.upgrade("voters=3,replicas=3")
	r.upgrade("replicas=5")
	r.pod(4)
	r.refusesRollback("1")
	r.refusesRollback("2")
	r.helm("rollback", "3")
	require.Equal(t, 3, r.get(r.statefulSet()).Spec.Replicas)
}

// scale sends the request of "kubectl scale".
func (r *release) scale(replicas int) {
	r.t.Helper()
	r.api.must(r.t, http.MethodPatch, r.statefulSet()+"/scale?fieldManager=kubectl",
		fmt.Sprintf(`{"spec": {"replicas": %d}}`, replicas))
}

func keepsItsScale(t *testing.T, r *release) {
	replicas := func() int { return r.get(r.statefulSet()).Spec.Replicas }
	r.helm("install", chart, "--set=image.tag=a,voters=3,clusterSecretName=s,updateStrategy=OnDelete")
	r.scale(5)
	pod, claim := r.pod(4), r.core("persistentvolumeclaims/data-ledgerkv-4")
	volume := r.get(claim)
	require.Contains(t, r.upgrade("image.tag=b"), "keeps the 5 pods")
	require.Equal(t, 5, replicas())
	require.Equal(t, pod.Metadata.UID, r.pod(4).Metadata.UID)

	r.upgrade("recovery.action=stop")
	require.Zero(t, replicas())
	r.await(r.core("pods/ledgerkv-4"), http.StatusNotFound)
	require.Equal(t, volume, r.get(claim))
	r.upgrade("recovery.action=stop")
	r.upgrade("recovery.action=")
	require.Equal(t, 5, replicas())
	r.upgrade("replicas=4")
	require.Equal(t, 4, replicas())

	r.scale(6)
	out, err := r.try("upgrade", chart, "--reuse-values", "--set=replicas=1")
	require.Error(t, err, out)
	require.Contains(t, out, "cannot be less than voters")
	out, err = r.try("upgrade", chart, "--reuse-values", "--set=replicas=7")
	require.Error(t, err, out)
	require.Contains(t, out, "first run: kubectl scale statefulset --namespace scaled ledgerkv --replicas 7")
	require.Contains(t, r.helm("status"), "STATUS: deployed")
	r.scale(7)
	r.upgrade("replicas=7")

	r.scale(0) // This is less than voters, so the value counts again.
	r.upgrade("recovery.action=stop")
	r.upgrade("recovery.action=")
	require.Equal(t, 7, replicas())
}

func movesToASecret(t *testing.T, r *release) {
	const values = "--set=image.tag=a,replicas=1,initialReplicas=1"
	const open = "TLS is not required"
	out, err := r.try("install", chart, values)
	require.Error(t, err, out)
	require.Contains(t, out, "the nodes need a secret")
	require.Contains(t, r.helm("install", chart, values+",insecure=true"), open)
	for change, advice := range map[string]string{
		"insecure=false":      "upgrade with insecure=true",
		"clusterSecretName=s": "first upgrade with config.tls.accept_plain=true",
	} {
		out, err := r.try("upgrade", chart, "--reuse-values", "--set="+change)
		require.Error(t, err, out)
		require.Contains(t, out, advice)
	}
	require.Contains(t, r.upgrade("insecure=false,clusterSecretName=s,config.tls.accept_plain=true"), open)
	require.NotContains(t, string(r.api.must(t, http.MethodGet, r.statefulSet(), "")), "LEDGERKV_INSECURE")
	require.NotContains(t, r.upgrade("config.tls.accept_plain=false"), open)
	r.refusesRollback("1")
	r.helm("rollback", "3")
	r.helm("rollback", "2") // It accepts both, so the way back is open.
	r.helm("rollback", "1")
	r.helm("rollback", "3")

	out, err = r.try("upgrade", chart, values) // without --reuse-values
	require.Error(t, err, out)
	require.Contains(t, out, "this release requires TLS")
	require.Contains(t, r.upgrade("config.tls.accept_plain=true"), open)
	require.Contains(t, r.upgrade("insecure=true,clusterSecretName="), open)
	require.NotContains(t, r.get(r.core("configmaps/ledgerkv")).Data["ledgerkv-0.json"], "accept_plain")
}

func admitsThePlainManifest(t *testing.T, r *release) {
	dir := t.TempDir() // Helm applies it, as a chart of its own.
	require.NoError(t, os.CopyFS(filepath.Join(dir, "templates"), os.DirFS("../../../examples/kubernetes")))
	about := []byte("{apiVersion: v2, name: plain, version: 0.1.0}")
	require.NoError(t, os.WriteFile(filepath.Join(dir, "Chart.yaml"), about, 0o600))
	r.helm("install", dir)
	r.pod(2)
}
