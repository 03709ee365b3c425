package revisions

import "context"

// clusterKey crosses the public Range and Watch of a model.DB, which may be a user's wrapper.
type clusterKey struct{}

// WithClusterReports returns a context with which a client calls report before it reads a range or resumes a watch.
// The argument is the ID of the cluster that it asks. Revisions of different clusters can't be compared.
func WithClusterReports(ctx context.Context, report func(id string)) context.Context {
	return context.WithValue(ctx, clusterKey{}, report)
}

// ReportCluster calls the function of WithClusterReports, if there is one and id is not empty.
func ReportCluster(ctx context.Context, id string) {
	if report, ok := ctx.Value(clusterKey{}).(func(string)); ok && id != "" {
		report(id)
	}
}
