// Package cluster implements the commands that show and change a running cluster's members, groups, leaders and
// formats.
package cluster
