package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/ledgerkv/ledgerkv/client"
)

// kubernetesAPI is where .ci/kubernetes serves the API. Polling it costs far less than starting kubectl.
const kubernetesAPI = "127.0.0.1:8001/api/v1/namespaces/"

// namespaceObjects are what the recipes expect of a namespace. The LimitRange gives the pods a share of the processors,
// and a limit if there is one, without a change to the recipe.
const namespaceObjects = `
apiVersion: v1
kind: Namespace
metadata: {name: %s}
---
apiVersion: v1
kind: LimitRange
metadata: {name: cpu}
spec: {limits: [{type: Container, defaultRequest: {cpu: 50m}, default: {%s}}]}
---
apiVersion: v1
kind: Secret
metadata: {name: orders}
stringData: {secret: %q, token: %q}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: orders-archive}
spec: {accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}
`

// namespace has one recipe's pods.
type namespace struct {
	name, secret string
	// token reads the chart's metrics.
	token string
	// workload is the object that owns the pods, such as deployment/orders.
	workload string
	// limits are those of each container, such as "cpu: 200m".
	limits string
	// service gets the load at port.
	service, port string
	traffic       *traffic
}

func kubernetesRecipes() []recipe {
	return []recipe{
		guideRecipe("statefulset", "statefulset", "", 1),
		guideRecipe("deployment", "deployment", "", 5),
		guideRecipe("deployment-limited", "deployment", "cpu: 200m", 5),
		chartRecipe(),
	}
}

// guideRecipe deploys the guide's file for a kind of workload.
func guideRecipe(name, kind, limits string, deletions int) recipe {
	n := &namespace{name: name, secret: newSecret(), workload: kind + "/orders", limits: limits}
	n.service = "orders"
	n.port = "8080"
	n.traffic = &traffic{shop: guideShop{}}
	apply := func(ctx context.Context, tag string) error {
		manifest, err := readRecipe(kind+".yaml", tag)
		if err != nil {
			return err
		}
		return n.run(ctx, manifest, "kubectl", "apply", "--filename", recipeDir+"services.yaml", "--filename", "-")
	}
	check := func(ctx context.Context) (addresses []string, err error) {
		pods, err := n.pods(ctx)
		for _, p := range pods {
			addresses = append(addresses, p.Status.PodIP+":"+n.port)
		}
		return addresses, err
	}
	return recipe{name: name, steps: n.steps(apply, deletions), traffic: n.traffic, check: check}
}

// chartRecipe deploys the chart as docs/operations/kubernetes.md does, but on one small machine.
func chartRecipe() recipe {
	n := &namespace{name: "chart", secret: newSecret(), token: newSecret(), workload: "statefulset/ledgerkv"}
	n.service = "ledgerkv"
	n.port = "7411"
	servers := &serverShop{}
	n.traffic = &traffic{shop: servers}
	apply := func(ctx context.Context, tag string) error {
		err := n.run(ctx, "", "helm", "upgrade", "--install", "ledgerkv", "deploy/helm",
			"--set", "image.repository=localhost/ledgerkv,voters=3,clusterSecretName=orders,image.tag="+tag,
			"--set", "metricsSecretName=orders",
			"--set", "separateMachines=false,zoneLabel=,resources.requests.cpu=50m,resources.requests.memory=128Mi")
		if err != nil || servers.client != nil {
			return err
		}
		address, err := n.serviceAddress(ctx)
		if err != nil {
			return err
		}
		servers.client, err = client.Open(client.Options{Endpoints: []string{address}, Secret: n.secret})
		return err
	}
	check := func(ctx context.Context) ([]string, error) {
		pods, err := n.pods(ctx)
		for _, p := range pods {
			err = errors.Join(err, n.run(ctx, "", "kubectl", "exec", p.Metadata.Name, "--", "/ledgerkv", "status"))
			_, scrapeErr := fetch(ctx, adminClient(n.token), "GET", p.Status.PodIP+":7413/metrics", nil)
			err = errors.Join(err, scrapeErr)
		}
		return *n.traffic.entries.Load(), err
	}
	return recipe{name: n.name, steps: n.steps(apply, 1), traffic: n.traffic, check: check}
}

// steps returns the steps of a recipe that apply deploys with the image of a tag.
func (n *namespace) steps(apply func(ctx context.Context, tag string) error, deletions int) []recipeStep {
	deleteAll := recipeStep{name: "delete-all", outage: true, run: func(ctx context.Context) error {
		return n.replace(ctx, func() error { return n.run(ctx, "", "kubectl", "delete", "pods", "--all", "--wait=false") })
	}}
	return slices.Concat([]recipeStep{
		{name: "start", outage: true, run: func(ctx context.Context) error { return n.start(ctx, apply) }},
		n.traffic.fill(80, 250_000), // With these, old pods stop while new ones still copy.
		{name: "rollout", run: func(ctx context.Context) error {
			return n.replace(ctx, func() error { return apply(ctx, "2") })
		}},
		{name: "scale", run: func(ctx context.Context) error { return n.scale(ctx, 5, voters) }},
	}, slices.Repeat([]recipeStep{deleteAll}, deletions), []recipeStep{
		{name: "zero", outage: true, run: func(ctx context.Context) error { return n.scale(ctx, 0, voters) }},
	})
}

// run runs kubectl or helm in the namespace.
func (n *namespace) run(ctx context.Context, input, program string, args ...string) error {
	_, err := command(ctx, input, append([]string{program, "--namespace", n.name}, args...)...)
	return err
}

func (n *namespace) start(ctx context.Context, apply func(context.Context, string) error) error {
	objects := fmt.Sprintf(namespaceObjects, n.name, n.limits, n.secret, n.token)
	if err := n.run(ctx, objects, "kubectl", "create", "--filename", "-"); err != nil {
		return err
	}
	if err := apply(ctx, "1"); err != nil {
		return err
	}
	address, err := n.serviceAddress(ctx)
	if err != nil {
		return err
	}
	n.traffic.entries.Store(&[]string{address})
	return n.settle(ctx, voters, nil)
}

func (n *namespace) serviceAddress(ctx context.Context) (string, error) {
	var service struct{ Spec struct{ ClusterIP string } }
	err := fetchJSON(ctx, kubernetesAPI+n.name+"/services/"+n.service, &service)
	return service.Spec.ClusterIP + ":" + n.port, err
}

// scale goes through the numbers of pods.
func (n *namespace) scale(ctx context.Context, counts ...int) error {
	for _, count := range counts {
		if err := n.run(ctx, "", "kubectl", "scale", n.workload, "--replicas", strconv.Itoa(count)); err != nil {
			return err
		}
		if err := n.settle(ctx, count, nil); err != nil {
			return err
		}
	}
	return nil
}

// replace calls act, and waits until all pods are new.
func (n *namespace) replace(ctx context.Context, act func() error) error {
	old, err := n.pods(ctx)
	if err != nil {
		return err
	}
	if err := act(); err != nil {
		return err
	}
	return n.settle(ctx, voters, old)
}

// pod has the fields of a Pod that the drill reads.
type pod struct {
	Metadata struct{ Name, UID, DeletionTimestamp string }
	Status   struct {
		PodIP             string
		ContainerStatuses []struct {
			Ready        bool
			RestartCount int
		}
	}
}

func (n *namespace) pods(ctx context.Context) ([]pod, error) {
	var list struct{ Items []pod }
	err := fetchJSON(ctx, kubernetesAPI+n.name+"/pods", &list)
	return list.Items, err
}

// settle waits until there are count pods, which are all ready and not old. It fails if a container has restarted.
func (n *namespace) settle(ctx context.Context, count int, old []pod) error {
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	return awaitReplicas(ctx, func(ctx context.Context) error {
		pods, err := n.pods(ctx)
		if err == nil && len(pods) != count {
			err = fmt.Errorf("expected %d pods, found %d", count, len(pods))
		}
		for _, p := range pods {
			isOld := slices.ContainsFunc(old, func(o pod) bool { return o.Metadata.UID == p.Metadata.UID })
			containers := p.Status.ContainerStatuses
			switch {
			case len(containers) > 0 && containers[0].RestartCount > 0:
				abort(fmt.Errorf("%s has ended by itself", p.Metadata.Name))
				return context.Cause(ctx)
			case isOld, p.Metadata.DeletionTimestamp != "":
				err = errors.Join(err, fmt.Errorf("%s is still there", p.Metadata.Name))
			case len(containers) == 0, !containers[0].Ready:
				err = errors.Join(err, fmt.Errorf("%s is not ready", p.Metadata.Name))
			}
		}
		return err
	})
}
