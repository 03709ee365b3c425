package model

// Problem is something about a cluster that needs an operator's attention.
type Problem struct {
	// Code names the kind of problem, such as "member_down". A code never changes, and later releases may add
	// more. docs/operations/troubleshooting.md lists them.
	Code     string   `json:"code"`
	Severity Severity `json:"severity"`
	// Nodes are the nodes that are affected. For the code "partition" they are a sender, and the node that it
	// can't reach. Groups is empty if the problem concerns whole nodes.
	Nodes  []string `json:"nodes,omitempty"`
	Groups []string `json:"groups,omitempty"`
	// Cause says what is wrong, and Next what to do about it. Both are for people, and may change.
	Cause string `json:"cause"`
	Next  string `json:"next"`
}

// Severity says how urgent a [Problem] is.
type Severity string

const (
	// SeverityProblem means that a node, a replica or a link is out of service.
	SeverityProblem Severity = "problem"
	// SeverityWarning means that service is at risk or limited.
	SeverityWarning Severity = "warning"
)
