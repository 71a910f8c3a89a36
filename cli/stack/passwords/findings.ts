import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import { databaseOfView } from '../../../shared/project/plan/database-kinds.ts';
import type { Finding } from '../../../shared/project/plan/findings.ts';
import { viewOfJson } from '../../../shared/project/plan/json-view.ts';
import { variablesOf } from '../../../shared/project/plan/service-view.ts';

/** The variables of the first start whose change the leader applies to an existing database. */
const CHANGED_BY_LEADER = /^(POSTGRES_|(MYSQL|MARIADB)_(ROOT_)?)PASSWORD(_FILE)?$/;

/** Reports whether a service is a database whose variables set a password that the leader can change. */
export function hasDatabasePassword(spec: ServiceSpecJson, password: string): boolean {
  const service = viewOfJson(spec);
  return (
    databaseOfView(service) !== undefined &&
    [...variablesOf(service)].some(
      ([name, value]) => value === password && CHANGED_BY_LEADER.test(name),
    )
  );
}

/** Removes the warnings that a database ignores its new password, which are false in a rotation. */
export function withoutPasswordChanges(findings: readonly Finding[]): Finding[] {
  return findings.flatMap((finding): Finding | [] => {
    if (finding.code !== 'initialization-skipped') return finding;
    const variables = finding.variables.filter((name) => !CHANGED_BY_LEADER.test(name));
    return variables.length > 0 || finding.hasScripts ? { ...finding, variables } : [];
  });
}
