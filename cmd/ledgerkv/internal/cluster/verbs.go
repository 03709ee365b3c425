package cluster

import "github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"

// DrainVerbs returns the commands drain and undrain.
func DrainVerbs() []cli.Verb {
	return []cli.Verb{drainVerb(), undrainVerb()}
}

// Verbs returns the commands for the status, members, groups and formats.
func Verbs() []cli.Verb {
	return []cli.Verb{
		statusVerb(), compareVerb(), transferVerb(),
		memberListVerb(), memberAddVerb(), memberReplaceVerb(), memberRemoveVerb(),
		memberPromoteVerb(), memberDemoteVerb(), memberAddressVerb(), priorityVerb(),
		groupCreateVerb(), groupListVerb(), groupDropVerb(), groupRestoreVerb(), groupRecoverVerb(),
		formatVerb(), formatRaiseVerb(),
	}
}
