// Deploy runs the deployment drill. It deploys a service with an embedded store as if that were stateless, and
// checks what the service's users would notice.
//
//	go run ./internal/harness/chaos/deploy
//
// It needs Linux, iproute2 and dnsmasq, and either root or unprivileged user namespaces.
//
// # The site
//
// The drill runs in network, mount and process namespaces of its own. They have no link to the machine's network,
// and the kernel removes them with all their processes when the drill ends in any way. Each replica is a process
// of the service in package orders, with its own network namespace, host name and address on one bridge. A dnsmasq
// without an upstream resolves the seed to all running replicas, ready or not. Its answers lag behind starts and
// stops.
//
// The drill acts as the deployer and as the load balancer. It sends requests to each replica whose /readyz
// succeeds. To stop a replica, it lets the replica's request finish and sends SIGTERM. It runs no membership
// command, and waits for nothing but readiness between the starts and stops of a clean step.
//
// # Schemas
//
// The service has a table, whose schema an environment variable selects. Each deployment switches between the old
// and the new schema, so one rolls the change out and the next rolls it back. A replica calls table.Prepare before
// it serves requests.
//
// # Jobs
//
// Each replica runs workers and a periodic job. Requests enqueue short jobs. After each step, the drill starts long
// jobs that run through the next two steps, so that stops interrupt them.
//
// # Checks
//
// The drill ends at the first step in which
//
//   - an acknowledged write is missing on a replica, or a write was applied twice;
//   - a row has lost a field, or an index does not match the rows;
//   - a replica with an incompatible schema is not refused, or changes the table;
//   - a request to a ready replica fails, unless the step kills replicas;
//   - a job uses up an attempt, unless the step kills replicas;
//   - a job or a tick is committed twice;
//   - after a minute, a short job is not finished, a long job is not running, or there is no new tick;
//   - a stop takes more than 10 s, or a process ends by itself or with an error;
//   - a replica is not ready within two minutes;
//   - 30 s after the last action, the voters are not three running replicas, spread over the zones.
//
// # Scenarios
//
// The flag -scenarios runs deployments that could leave two clusters, or none, instead of the steps. Each has a site
// of its own, where every host has a caching resolver and the deployer sets the DNS records. They deploy the
// service in examples/guide, or package orders if they have no archive.
//
// A scenario starts three empty replicas beside a cluster under load. With an archive, the service then stops and
// returns on empty disks. A scenario fails if a replica lacks an acknowledged order, is not ready within two minutes,
// or fails /healthz afterwards. Except in a timed overlap, no request to a ready replica may fail.
//
// # Recipes
//
// "deploy recipes" applies the guide's recipes, the Helm chart and the server's Compose file to a real platform, and
// measures them in the same way. The steps kubernetes and containers of .ci/check start the platform and run it.
//
// Each recipe gets ten writes a second. In Kubernetes they go to its Service, for the guide's service each on a new
// connection. The servers' load uses the Go client with its default retries.
//
// # The report
//
// A step's pause is the longest time in which no replica acknowledged a write. Its slowest request shows what the
// users of a single replica saw. A failed run keeps the replicas' directories and logs, and the drill's own log.
//
// # Extending the drill
//
// A step is an entry of the list steps. A workload implements the interface workload, with its routes in the
// service. To deploy other versions of the service, build them and list them in the flag -service.
package main
