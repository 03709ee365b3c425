//go:build deploy

package main

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// stop ends pods at the same time, as a StatefulSet does when it shrinks.
func (r *release) stop(pods ...int) {
	for _, pod := range pods {
		r.pods[pod].signal(r.t, syscall.SIGTERM)
	}
	for _, pod := range pods {
		require.Zero(r.t, r.pods[pod].end(r.t))
		delete(r.pods, pod)
	}
}

// roll upgrades the release, and replaces one pod after another.
func (r *release) roll(values string) { r.rollWhile(values, func() {}) }

// rollWhile is like roll, and calls work whenever a pod is down.
func (r *release) rollWhile(values string, work func()) {
	r.apply(values)
	set := r.objects["StatefulSet"].Spec
	c := set.Template.Spec.Containers[0]
	for pod := set.Replicas - 1; pod >= 0; pod-- {
		r.stop(pod)
		work()
		r.pods[pod] = r.start(pod, c)
		r.awaitProbes(pod, c)
	}
}

func TestChartScalesWithoutMembershipCommands(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	s := r.withSecret()
	const values = "voters=3,clusterSecretName=secret," + withMonitoring
	r.upgrade(values)
	require.Contains(t, fmt.Sprint(r.objects["StatefulSet"]), "LEDGERKV_SERVER_ZONE")
	require.NotContains(t, r.objects["ConfigMap"].Data["node.json"], "allow_join")
	s.good("put", "order", "paid")
	before := r.objects["StatefulSet"].Spec.Template
	r.apply(values + ",replicas=4")
	require.Equal(t, before, r.objects["StatefulSet"].Spec.Template, "scaling restarts no pod")
	set := r.objects["StatefulSet"]
	set.Spec.Replicas = 5 // as an autoscaler does
	r.objects["StatefulSet"] = set
	r.reconcile()
	r.stop(1, 2) // Their votes go to the pods 3 and 4.
	s.good("put", "order", "packed")
	r.reconcile()
	r.stop(3, 4)
	r.upgrade(values + ",replicas=3")
	r.loseVolume(0)
	require.Equal(t, "packed", s.good("get", "order"))

	r.refuses("voters=1,replicas=1,clusterSecretName=secret", "lower voters first")
	r.refuses("clusterSecretName=secret", "cannot return to 0")
	r.refuses(values+",adopted=true", "set adopted=false")
}

func TestChartRestartsInPlaceOnlyOnRequest(t *testing.T) {
	t.Parallel()
	const values = "voters=3,clusterSecretName=secret"
	for _, x := range []struct {
		values            string
		variable, setting bool
	}{
		{values: values},
		{values: values + ",restartsInPlace=null"}, // as with --reuse-values from an earlier chart
		{values: values + ",restartsInPlace=true", variable: true},
		{values: values + ",config.restarts_in_place=true", setting: true},
	} {
		r := newRelease(t)
		r.apply(x.values)
		pod := r.objects["StatefulSet"].Spec.Template.Spec
		require.Equal(t, x.variable, strings.Contains(fmt.Sprint(pod), "LEDGERKV_SERVER_RESTARTS_IN_PLACE true"), x.values)
		// Release 0.9 refuses the setting.
		require.Equal(t, x.setting, strings.Contains(fmt.Sprint(r.objects["ConfigMap"]), "restarts_in_place"), x.values)
	}
	newRelease(t).refuses(values+",restartsInPlace=no", "restartsInPlace")
}

func TestChartMovesFromCertificatesToAutomaticMembership(t *testing.T) {
	t.Parallel()
	r := newRelease(t)
	s := r.withSecret()
	certs := r.volume("/tls", 0)
	runCert(t, certs, "ca", "--cluster", "ledgerkv")
	for pod := range 3 {
		runCert(t, certs, "node", fmt.Sprintf("ledgerkv-%d", pod), "127.0.0.1")
	}
	r.upgrade(withCertificates)
	r.roll("tls.secretName=certs,clusterSecretName=secret")
	r.roll("tls.secretName=certs,clusterSecretName=secret,tls.onlyCA=true")
	s.good("put", "order", "paid")
	r.refuses("clusterSecretName=secret,voters=3", "set adopted=true")
	const values = "clusterSecretName=secret,voters=3,adopted=true"
	r.roll(values)
	r.upgrade(values + ",replicas=4")
	require.Equal(t, 2*3, strings.Count(s.good("member", "list"), "voter"), "the new pod is a spare")
	r.loseVolume(1)
	require.Equal(t, "paid", s.good("get", "order"))
}

func TestChartAllowsTimeForCopiesAndKeepsItsLog(t *testing.T) {
	t.Parallel()
	for values, grace := range map[string]int{
		"":                                    900,
		",terminationGracePeriodSeconds=null": 900, // as with --reuse-values from an earlier chart
		",terminationGracePeriodSeconds=3600": 3600,
	} {
		r := newRelease(t)
		r.apply("voters=3,clusterSecretName=secret" + values)
		require.Equal(t, grace, r.objects["StatefulSet"].Spec.Template.Spec.Grace, values)
		require.NotContains(t, fmt.Sprint(r.objects["ConfigMap"]), "keep_for")
	}
}
