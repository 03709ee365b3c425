package backup

import "github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"

// Verbs returns the commands that back up, restore, import and recover.
func Verbs() []cli.Verb {
	return []cli.Verb{
		backupVerb(), backupCreateVerb(), backupListVerb(), backupVerifyVerb(), backupPruneVerb(), backupRestoreVerb(),
		restoreVerb(), importEtcdVerb(), undoVerb(), deletesVerb(), recoverVerb(), reinstateVerb(),
	}
}

// LedgerVerbs returns the commands that read a stopped node's directory.
func LedgerVerbs() []cli.Verb {
	return []cli.Verb{ledgerDumpVerb(), ledgerVerifyVerb(), ledgerDigestVerb(), ledgerBackupVerb()}
}
