import type { Finding } from '../../../shared/project/plan/findings.ts';

/** The variables of the first start whose change the leader applies to an existing database. */
const CHANGED_BY_LEADER = /^(POSTGRES_|(MYSQL|MARIADB)_(ROOT_)?)PASSWORD(_FILE)?$/;

/** Removes the warnings that a database ignores its new password, which are false in a rotation. */
export function withoutPasswordChanges(findings: readonly Finding[]): Finding[] {
  return findings.flatMap((finding): Finding | [] => {
    if (finding.code !== 'initialization-skipped') return finding;
    const variables = finding.variables.filter((name) => !CHANGED_BY_LEADER.test(name));
    return variables.length > 0 || finding.hasScripts ? { ...finding, variables } : [];
  });
}
