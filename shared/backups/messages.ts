/** Explains `BackupSchedule.suspended` in errors, alerts and the output of commands. */
export const SUSPENDED_TEXT =
  'scheduled backups are suspended, because the cluster was restored from a backup: restore its volumes, and then run "shoal backup resume"';

/** Explains an entry of `BackupStatus.shrunk`. */
export function shrunkText(name: string): string {
  return `a backup is empty or much smaller than earlier ones, so those are kept: restore the data, or run "shoal backup accept ${name}"`;
}

export const DRILL_TEXT =
  'this cluster is a drill. It contacts no event sink, certificate authority or storage system, and its tasks have no outbound network';

/** Explains `BackupStatus.unremoved`. */
export function unremovedText(count: number): string {
  return `${count} expired ${count === 1 ? 'backup stays' : 'backups stay'}, because the target refuses deletions or is locked`;
}
