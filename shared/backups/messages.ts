/** Explains `BackupSchedule.suspended` in errors, alerts and the output of commands. */
export const SUSPENDED_TEXT =
  'scheduled backups are suspended, because the cluster was restored from a backup: restore its volumes, and then run "shoal backup resume"';
