// Package export reads one node's replicas for a backup. Its [Source] implements archive.Source for an
// embedded host, and serves the export verb of the client port.
package export
