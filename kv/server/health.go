package server

// check is one condition for the node to serve. The admin pages, the log and the status all take
// their reasons from these checks.
type check struct {
	// name tells checks apart in the log; it never changes.
	name string
	// persistent: it doesn't pass by itself, so it fails /healthz as well as /readyz.
	persistent bool
	// restart: a restart of the process may help, so it fails /livez.
	restart bool
	// warning: it is shown, and the node still counts as ready.
	warning bool
	// node checks the node, or group one of its groups. It returns what is wrong and what to do, or
	// "". What group returns continues the text "group NAME ". Neither blocks.
	node  func(s *Server) string
	group func(s *Server, g *served) string
}

// checks are in order of cause and effect: for each group only the first that fails is reported.
var checks = []check{
	{name: "loops", persistent: true, restart: true, node: loopsStandStill},
	{name: "stopping", node: isStopping},
	{name: "opening", node: isOpening},
	{name: "group_opening", group: isBeingOpened},
	{name: "recognised", node: notRecognised},
	{name: "opened", persistent: true, group: notOpened},
	{name: "stopped", persistent: true, restart: true, group: hasStopped},
	{name: "state", persistent: true, group: withoutState},
	{name: "leader", group: withoutLeader},
	{name: "entries", group: refusesEntries},
	{name: "behind", group: fallsBehind},
	{name: "current", group: notCaughtUp},
	{name: "applied", group: notApplied},
	{name: "lag", group: notKeepingUp},
	{name: "space", warning: true, group: withoutSpace},
	{name: "certificate", warning: true, node: certificateEnds},
}

// finding is the result of a check that failed.
type finding struct {
	*check
	// groupName is empty for what concerns the whole node.
	groupName string
	text      string
}

func (f *finding) String() string {
	if f.groupName == "" {
		return f.text
	}
	return "group " + f.groupName + " " + f.text
}

// findings runs all checks.
func (s *Server) findings() []finding {
	var found []finding
	for i := range checks {
		if c := &checks[i]; c.node != nil {
			if text := c.node(s); text != "" {
				found = append(found, finding{check: c, text: text})
			}
		}
	}
	for _, g := range s.all() {
		if f := s.findingOf(g); f != nil {
			found = append(found, *f)
		}
	}
	return found
}

// findingOf is the first failed check of a group, nil if all pass.
func (s *Server) findingOf(g *served) *finding {
	for i := range checks {
		if c := &checks[i]; c.group != nil {
			if text := c.group(s, g); text != "" {
				return &finding{check: c, groupName: g.Name, text: text}
			}
		}
	}
	return nil
}

// problems gives the findings of the chosen checks.
func (s *Server) problems(chosen func(c *check) bool) []string {
	var problems []string
	for _, f := range s.findings() {
		if chosen(f.check) {
			problems = append(problems, f.String())
		}
	}
	return problems
}

// Unhealthy says what is wrong with the node and does not pass by itself: a line for loops that
// stand still, and one for each replica that has stopped, could not be opened, or has lost its
// state; nil when all is well.
func (s *Server) Unhealthy() []string {
	return s.problems(func(c *check) bool { return c.persistent })
}

// NeedsRestart says what a restart of the process may mend: a loop that stands still, a replica
// that has stopped; nil when there is nothing of the kind. A damaged log is not: the node's other
// groups go on without it.
func (s *Server) NeedsRestart() []string {
	return s.problems(func(c *check) bool { return c.restart })
}

// Unready says why the node should get no requests at the moment; nil when it is ready.
func (s *Server) Unready() []string {
	return s.problems(func(c *check) bool { return !c.warning })
}

// warnings are what an operator should see to although the node is ready.
func (s *Server) warnings() []string {
	return s.problems(func(c *check) bool { return c.warning })
}
