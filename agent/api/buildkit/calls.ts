import { unreachable } from '../../../shared/unreachable.ts';
import { descriptionOf } from '../../builder/language/declared-args.ts';
import { type Dockerfile, parseDockerfile } from '../../builder/language/dockerfile.ts';
import type { Lines } from '../../builder/language/source.ts';
import type { Plan } from '../../builder/plan-types.ts';
import type { BuildRequest } from '../../builder/types.ts';

/** A query that inspects a Dockerfile without building it (`docker build --check` or `--call`). */
export type Call = 'check' | 'outline' | 'targets';

/**
 * Returns the result metadata for `docker build --check` or `--call`. Clients render tables and Dockerfile excerpts
 * from the JSON in that metadata.
 */
export async function answerCall(
  call: Call,
  request: BuildRequest,
  plan: (request: BuildRequest) => Promise<Plan>,
): Promise<Record<string, Buffer>> {
  const file = parseDockerfile(request.dockerfile);
  switch (call) {
    case 'targets':
      return metadata(targets(file));
    case 'outline':
      return metadata(outline(file, request.target, await plan(request)));
    case 'check': {
      const found = findings(file, await plan({ ...request, isCheck: true }));
      return metadata(found, found.warnings.length > 0 ? 1 : 0);
    }
    default:
      return unreachable(call);
  }
}

function metadata(answer: object, exitCode = 0): Record<string, Buffer> {
  return {
    'result.json': Buffer.from(JSON.stringify(answer, undefined, 2)),
    'result.statuscode': Buffer.from(String(exitCode)),
    version: Buffer.from('1.0.0'),
  };
}

function targets(file: Dockerfile): object {
  return {
    targets: file.stages.map(({ from }, i) => ({
      name: from.name,
      default: i === file.stages.length - 1,
      description: descriptionOf(from, from.name),
      base: from.image,
      platform: from.platform,
      location: locationOf(from),
    })),
    sources: [contentOf(file)],
  };
}

function outline(file: Dockerfile, target: string, plan: Plan): object {
  const { from } =
    file.stages.findLast((stage) => target === '' || stage.from.name === target.toLowerCase()) ??
    {};
  return {
    name: from?.name,
    description: from && descriptionOf(from, from.name),
    args: (plan.args ?? []).map(({ name, description, value, ...lines }) => {
      return { name, description, value, location: locationOf(lines) };
    }),
    secrets: mountsOfKind(plan, 'secret'),
    ssh: mountsOfKind(plan, 'ssh'),
    sources: [contentOf(file)],
  };
}

/** Returns the distinct mounts of a kind. A mount is required if any step requires it. */
function mountsOfKind({ steps }: Plan, kind: 'secret' | 'ssh'): readonly object[] {
  const found = new Map<string, object>();
  for (const step of steps) {
    for (const mount of step.work.kind === 'run' ? step.work.mounts : []) {
      if (mount.kind !== kind || (found.has(mount.id) && !mount.isRequired)) continue;
      found.set(mount.id, {
        name: mount.id,
        required: mount.isRequired,
        location: locationOf(step),
      });
    }
  }
  return [...found.values()];
}

function findings(file: Dockerfile, plan: Plan): Record<'warnings' | 'sources', readonly object[]> {
  return {
    warnings: plan.warnings.flatMap(({ rule, line = 1 }) => {
      if (rule === undefined) return [];
      const location = locationOf({ firstLine: line, lastLine: line });
      return { ruleName: rule.name, detail: rule.text, location };
    }),
    sources: [{ filename: file.source.name, language: 'Dockerfile', data: contentOf(file) }],
  };
}

function locationOf({ firstLine, lastLine }: Lines): object {
  return { ranges: [{ start: { line: firstLine }, end: { line: lastLine } }] };
}

function contentOf({ source }: Dockerfile): string {
  return Buffer.from(source.content).toString('base64');
}
