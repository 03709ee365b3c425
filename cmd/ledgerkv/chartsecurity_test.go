//go:build deploy

package main

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const withMonitoring = "serviceMonitor.enabled=true,metricsSecretName=metrics"

// scrape returns the metrics that Prometheus gets from a pod with the ServiceMonitor.
func (r *release) scrape(pod int) string {
	e := r.objects["ServiceMonitor"].Spec.Endpoints[0]
	token := r.secrets[e.Authorization.Credentials]
	code, text := adminPage(r.t, cmp.Or(e.Scheme, "http"), r.address(pod, 2), e.Path, token)
	require.Equal(r.t, http.StatusOK, code, text)
	return text
}

func TestChartRunsWithoutTLSOnlyOnRequest(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	r.refuses("clusterSecretName=", "the nodes need a secret")
	r.refuses("clusterSecretName=,insecure=null", "the nodes need a secret") // as with --reuse-values
	r.refuses("clusterSecretName=,insecure=no", "insecure")
	r.refuses("insecure=true", "set insecure=false")
	r.refuses("insecure=true,config.tls.accept_plain=true", "set insecure=false")
	r.apply("replicas=3")
	require.NotContains(t, r.objects, "Secret")
	require.NotContains(t, fmt.Sprint(r.objects), "LEDGERKV_INSECURE")
	r.refuses("clusterSecretName=", "this release requires TLS")
	r.refuses(withoutTLS, "this release requires TLS")
	r.apply("config.tls.accept_plain=true")
	r.apply(withoutTLS)
	require.Contains(t, fmt.Sprint(r.objects["StatefulSet"]), "LEDGERKV_INSECURE true")
	require.NotContains(t, fmt.Sprint(r.objects), "insecure", "release 0.11 refuses the flag and the setting")
}

// The other tests move the ports to loopback, where a node needs no secret.
func TestChartMayListenOnAllInterfaces(t *testing.T) {
	t.Parallel()
	for _, values := range []string{"replicas=3", withoutTLS} {
		r := newRelease(t)
		r.apply(values + ",etcd.enabled=true")
		settings := r.objects["ConfigMap"].Data["ledgerkv-0.json"]
		require.Contains(t, settings, "0.0.0.0:7411")
		settings = strings.ReplaceAll(settings, "/cluster-secret/secret", r.secretFile())
		require.NoError(t, os.MkdirAll(r.volume("/tmp", 0), 0o700))
		require.NoError(t, os.WriteFile(r.volume("/tmp/config.json", 0), []byte(settings), 0o600))
		c := r.objects["StatefulSet"].Spec.Template.Spec.Containers[0]
		c.Args = []string{"server", "--check", "--dir=/data/node", "--config=/tmp/config.json"}
		check := r.start(0, c)
		require.Zero(t, check.end(t), check.errs.String())
		if values == withoutTLS {
			c.Env = nil
			check = r.start(0, c)
			require.NotZero(t, check.end(t))
			require.Contains(t, check.errs.String(), "LEDGERKV_INSECURE")
		}
	}
}

func TestChartIsMonitoredWithATokenThatReadsOnlyMetrics(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	const one = "replicas=1,initialReplicas=1,"
	r.refuses(one+"serviceMonitor.enabled=true", "set metricsSecretName")
	r.refuses(one+"serviceMonitor.enabled=true,"+withCertificates, "set metricsSecretName")
	r.upgrade(one + withMonitoring)
	require.Contains(t, r.scrape(0), "ledgerkv_")
	for path, token := range map[string]string{"/metrics": "", "/status": r.secrets[secretKey{"metrics", "token"}]} {
		code, _ := adminPage(t, "https", r.address(0, 2), path, token)
		require.Equal(t, http.StatusUnauthorized, code, path)
	}

	r.roll(one + "serviceMonitor.enabled=true,config.admin_access.metrics=open")
	require.Contains(t, r.scrape(0), "ledgerkv_")
}

// With -released, the cluster starts and ends with that program.
func TestChartMovesToASecretAndBackWithoutDowntime(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	secured := r.withSecret()
	plain := session{t: t, endpoints: secured.endpoints}
	writes := 0
	write := func(s session) func() {
		return func() {
			writes++
			s.good("put", "order", strconv.Itoa(writes))
		}
	}
	r.image = cmp.Or(*released, os.Args[0])
	r.upgrade(withoutTLS + ",serviceMonitor.enabled=true")
	r.refuses("clusterSecretName=,insecure=null", "upgrade with insecure=true") // the values of an earlier chart
	r.refuses("clusterSecretName=secret", "first upgrade with config.tls.accept_plain=true")
	r.refuses(withCertificates, "first upgrade with config.tls.accept_plain=true")
	r.image = os.Args[0]
	r.rollWhile(withoutTLS+",serviceMonitor.enabled=true", write(plain))
	require.Contains(t, r.scrape(0), "ledgerkv_")

	r.rollWhile(withMonitoring+",config.tls.accept_plain=true", write(plain))
	require.Contains(t, r.scrape(0), "ledgerkv_")
	r.rollWhile(withMonitoring+",config.tls.accept_plain=false", write(secured))
	require.Contains(t, r.scrape(0), "ledgerkv_")
	require.Equal(t, strconv.Itoa(writes), secured.good("get", "order"))
	require.Contains(t, plain.run("get", "order").err, "accepts only TLS")

	r.rollWhile("config.tls.accept_plain=true", write(secured))
	r.rollWhile(withoutTLS+",config.tls.accept_plain=true", write(plain)) // as with --reuse-values
	r.image = cmp.Or(*released, os.Args[0])
	r.rollWhile(withoutTLS, write(plain))
	require.Equal(t, strconv.Itoa(writes), plain.good("get", "order"))
}

func TestChartKeepsItsDataAndBackupsWithANewSecret(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	values, _ := r.encryptedBackups()
	r.upgrade(values + ",voters=3,backup.restoreIfEmpty=true")
	s := r.withSecret()
	r.awaitArchived(s.good("put", "order", "paid"))
	writeSecret(t, r.secretFile(), succeed(t, "secret"))
	r.stop(0, 1, 2)
	r.reconcile()
	require.Equal(t, "paid", s.good("get", "order"))

	r.awaitArchived(s.good("put", "order", "shipped"))
	r.stop(0, 1, 2)
	r.deleteClaims(0, 1, 2)
	r.reconcile()
	require.Equal(t, "shipped", s.good("get", "order"))
}
