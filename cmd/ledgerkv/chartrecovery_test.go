//go:build deploy

package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
)

type apiObject = map[string]any

// discovery returns, by path, what a Kubernetes server says about the kinds of objects in the chart.
func discovery() map[string]apiObject {
	answers := map[string]apiObject{
		"/version": {"major": "1", "minor": "34", "gitVersion": "v1.34.0"}, "/api": {"versions": []string{"v1"}},
	}
	var groups []apiObject
	for group, kinds := range map[string][]string{
		"":     {"ConfigMap", "PersistentVolumeClaim", "Service", "ServiceAccount"},
		"apps": {"StatefulSet"}, "batch": {"Job"}, "policy": {"PodDisruptionBudget"},
		"networking.k8s.io": {"NetworkPolicy"}, "monitoring.coreos.com": {"ServiceMonitor"},
	} {
		var resources []apiObject
		for _, kind := range kinds {
			resources = append(resources, apiObject{"name": strings.ToLower(kind) + "s", "kind": kind, "namespaced": true})
		}
		if group == "" {
			answers["/api/v1"] = apiObject{"groupVersion": "v1", "resources": resources}
			continue
		}
		version := group + "/v1"
		answers["/apis/"+version] = apiObject{"groupVersion": version, "resources": resources}
		groups = append(groups, apiObject{"name": group, "versions": []apiObject{{"groupVersion": version, "version": "v1"}}})
	}
	answers["/apis"] = apiObject{"groups": groups}
	return answers
}

// render renders the chart. A local server answers its lookups with the release's ConfigMap and volumes.
func (r *release) render(values string) ([]byte, error) {
	const namespace = "/api/v1/namespaces/shop/"
	answers := discovery()
	if c, ok := r.objects["ConfigMap"]; ok {
		answers[namespace+"configmaps/ledgerkv"] = apiObject{
			"apiVersion": "v1", "kind": c.Kind, "data": c.Data, "metadata": apiObject{"annotations": c.Metadata.Annotations},
		}
	}
	for pod := range 5 {
		if _, err := os.Stat(r.volume("/data", pod)); err == nil {
			claim := fmt.Sprint(namespace, "persistentvolumeclaims/data-ledgerkv-", pod)
			answers[claim] = apiObject{"apiVersion": "v1", "kind": "PersistentVolumeClaim"}
		}
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		answer, ok := answers[request.URL.Path]
		if !ok {
			http.NotFound(w, request)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(answer)
	}))
	defer server.Close()
	return tool(r.t, "helm", "template", "ledgerkv", chartDir, "--namespace=shop", "--set="+requiredValues+values,
		"--dry-run=server", "--take-ownership", "--disable-openapi-validation",
		"--kubeconfig="+os.DevNull, "--kube-apiserver="+server.URL)
}

func (r *release) refuses(values, reason string) {
	_, err := r.render(values)
	require.ErrorContains(r.t, err, reason, values)
}

func (r *release) deleteClaims(pods ...int) {
	for _, pod := range pods {
		require.NoError(r.t, os.RemoveAll(r.volume("/data", pod)))
	}
}

// runJob runs the recovery Job on a pod's volume, and checks its exit status.
func (r *release) runJob(pod, status int) {
	require.Zero(r.t, r.objects["StatefulSet"].Spec.Replicas)
	// The ConfigMap is read-only. This directory makes saving the settings fail.
	blocked := filepath.Join(r.volume("/etc/ledgerkv", pod), fmt.Sprintf("ledgerkv-%d.json.tmp", pod))
	require.NoError(r.t, os.MkdirAll(blocked, 0o700))
	job := r.start(pod, r.objects["Job"].Spec.Template.Spec.Containers[0])
	require.Equal(r.t, status, job.end(r.t), job.errs.String())
}

// exec returns a session with the endpoints and the secret that "kubectl exec" has in a pod.
func (r *release) exec(pod int) session {
	c := r.objects["StatefulSet"].Spec.Template.Spec.Containers[0]
	s := session{t: r.t}
	for _, variable := range c.Env {
		switch variable.Name {
		case connect.EndpointsVariable:
			s.endpoints = strings.Replace(variable.Value, "127.0.0.1:7411", r.address(pod, 0), 1)
		case config.SecretFileVariable:
			s.flags = []string{"--secret-file", filepath.Join(r.dir, variable.Value)}
		}
	}
	require.Equal(r.t, r.address(pod, 0), s.endpoints)
	return s
}

// encryptedBackups creates the Secret with a private key, and returns the values and the public key.
func (r *release) encryptedBackups() (values, recipient string) {
	identity, err := age.GenerateHybridIdentity()
	require.NoError(r.t, err)
	require.NoError(r.t, os.MkdirAll(r.volume("/identity", 0), 0o700))
	file := filepath.Join(r.volume("/identity", 0), "key.txt")
	require.NoError(r.t, os.WriteFile(file, []byte(identity.String()), 0o600))
	recipient = identity.Recipient().String()
	return "backup.claimName=backups,backup.interval=200ms,backup.keep=7d,backup.identitySecretName=key," +
		"backup.recipients={" + recipient + "}", recipient
}

// awaitArchived waits until the archive has a store's revision, as "put" printed it.
func (r *release) awaitArchived(printed string) {
	eventually(r.t, "a backup of "+printed, func() bool {
		return run("backup", "restore", r.volume("/backup", 0), "--rehearsal", "--dir", r.t.TempDir(),
			"--identity", filepath.Join(r.volume("/identity", 0), "key.txt"),
			"--revision", strings.Fields(printed)[1]).status == 0
	})
}

func TestChartRestoresToATime(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	values, recipient := r.encryptedBackups()
	values += ",serviceAccount.create=true"
	r.upgrade(values)
	require.Equal(t, "ledgerkv", r.objects["ServiceAccount"].Metadata.Name)
	require.NotContains(t, fmt.Sprint(r.objects["StatefulSet"]), "/identity")
	s := r.exec(0)
	values += ",clusterID=" + s.awaitCatalog(3)
	r.awaitArchived(s.good("put", "order", "paid"))
	restore := values + ",recovery.action=restore,recovery.time=" + time.Now().Format(time.RFC3339Nano)
	r.awaitArchived(s.good("put", "order", "a mistake"))

	r.refuses(restore, "first upgrade with recovery.action=stop")
	r.upgrade(values + ",recovery.action=stop")
	r.kill(0, 1, 2)
	r.upgrade(restore)
	r.runJob(0, 1) // It never overwrites a node.
	r.deleteClaims(0)
	r.upgrade(restore)
	require.Equal(t, "keep", r.objects["PersistentVolumeClaim"].Metadata.Annotations["helm.sh/resource-policy"])
	require.Equal(t, "ledgerkv", r.objects["Job"].Spec.Template.Spec.Account)
	r.runJob(0, 0)
	r.refuses(values, "data-ledgerkv-1 still belongs to the old cluster")
	r.deleteClaims(1, 2)
	r.upgrade(values + ",recovery.action=,recovery.time=")
	awaitVoters(s, 3)
	require.Equal(t, "paid", s.good("get", "order"))

	taken := run("backup", "create", "--take-over", r.volume("/backup", 0), "--recipient", recipient,
		"--endpoints", s.endpoints, "--secret-file", r.secretFile(), "--timeout", patience.String())
	require.Zero(t, taken.status, taken.err)
	r.awaitArchived(s.good("put", "order", "shipped"))
	r.loseVolume(0)
	require.Equal(t, "shipped", s.good("get", "order"))
}

func TestChartRestoresWhenAllVolumesAreLost(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ initial, earlier string }{
		"from the start": {"3", "replicas=3"},
		"then grown":     {"1", "replicas=1"},
		"after growing":  {"1", "backup.restoreIfEmpty=false"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRelease(t)
			values, _ := r.encryptedBackups()
			values += ",backup.restoreIfEmpty=true,initialReplicas=" + test.initial
			r.upgrade(values + "," + test.earlier)
			r.upgrade(values)
			awaitVoters(r.exec(0), 3)
			r.kill(0, 1, 2)
			r.reconcile()
			s := r.exec(0)
			r.upgrade(values + ",clusterID=" + s.awaitCatalog(3))
			r.awaitArchived(s.good("put", "order", "paid"))
			r.kill(0, 1, 2)
			r.deleteClaims(0, 1, 2)
			r.reconcile()
			awaitVoters(s, 3)
			require.Equal(t, "paid", s.good("get", "order"))
			s.good("put", "order", "shipped")
			r.loseVolume(0)
			require.Equal(t, "shipped", s.good("get", "order"))
		})
	}
}

func TestChartRecoversFromOnePod(t *testing.T) {
	t.Parallel()
	for _, values := range []string{"initialReplicas=3", "initialReplicas=1," + withoutTLS} {
		t.Run(values, func(t *testing.T) {
			r := newRelease(t)
			r.upgrade(values)
			s := r.exec(2)
			values += ",clusterID=" + s.awaitCatalog(3)
			s.good("put", "order", "paid")
			r.loseVolume(2) // Once it is ready again, it has the write.
			awaitVoters(s, 3)
			r.kill(0, 1)
			readiness := r.objects["StatefulSet"].Spec.Template.Spec.Containers[0].Readiness
			eventually(t, "no pod is ready", func() bool { return r.probe(2, readiness) == http.StatusServiceUnavailable })
			require.Contains(t, s.good("status"), "ledgerkv-2")

			r.upgrade(values + ",recovery.action=stop")
			r.kill(2)
			r.upgrade(values + ",recovery.action=recover,recovery.pod=2")
			r.runJob(2, 0)
			r.runJob(2, 0) // Kubernetes may run a Job twice.
			r.deleteClaims(0, 1)
			r.upgrade(values)
			awaitVoters(s, 3)
			require.Equal(t, "paid", r.exec(0).good("get", "order"))
		})
	}
}

func TestChartRefusesToLoseTheMajority(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	const one = "initialReplicas=1,"
	const removed = ",removedMembers={ledgerkv-1,ledgerkv-2}"
	r.apply(one + "replicas=3")
	delete(r.objects["ConfigMap"].Metadata.Annotations, "members") // as earlier charts left it
	r.refuses(one+"replicas=1", "would lose the majority")
	r.refuses(one+"replicas=1,removedMembers={ledgerkv-2}", "would lose the majority")
	r.apply(one + "replicas=1" + removed)
	r.refuses(one+"replicas=3"+removed, "take it out of removedMembers")
	r.apply(one + "replicas=7,recovery=null,serviceAccount=null,removedMembers=null")
	r.apply(one + "replicas=5")
	r.refuses(one+"replicas=3", "would lose the majority")
}
