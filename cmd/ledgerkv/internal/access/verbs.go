package access

import "github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"

// Verbs returns the commands for secrets, certificates, users, roles, tokens and quotas.
func Verbs() []cli.Verb {
	return []cli.Verb{
		secretVerb(), certCAVerb(), certNodeVerb(), certClientVerb(), certRevokeVerb(),
		userListVerb(), userAddVerb(), userRemoveVerb(), userGrantVerb(), userWithdrawVerb(), userRecoverVerb(),
		authEnableVerb(), roleListVerb(), roleSetVerb(), roleRemoveVerb(),
		tokenCreateVerb(), tokenListVerb(), tokenRevokeVerb(), quotaListVerb(), quotaSetVerb(), quotaRemoveVerb(),
	}
}
