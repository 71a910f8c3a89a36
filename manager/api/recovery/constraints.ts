import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import { parseConstraint, subjectValue } from '../../../shared/model/service/constraint.ts';

/** `isFirst` is false if the new node also replaces another node, which takes precedence. */
export type Replacement = Readonly<{ lost: Node; next: Node; isFirst: boolean }>;

const IDENTIFYING = ['node.id', 'node.hostname', 'node.ip'];

/** Returns a constraint that names the new node wherever it named a lost one by id, hostname or address. */
export function withNewNodes(expression: string, replacements: readonly Replacement[]): string {
  const { subject, negated, value } = parseConstraint(expression);
  if (!IDENTIFYING.includes(subject.kind)) return expression;
  // A node that replaces several others is excluded only if the first of them was.
  const usable = replacements.filter(({ isFirst }) => isFirst || !negated);
  const before = subject.kind === 'node.id' ? value.split('|') : [value];
  const after = before.map((one) => {
    const found = usable.find(
      ({ lost }) => subjectValue(subject, lost).toLowerCase() === one.toLowerCase(),
    );
    return (found && subjectValue(subject, found.next)) || one;
  });
  if (after.every((one, index) => one === before[index])) return expression;
  return `${subject.kind}${negated ? '!=' : '=='}${[...new Set(after)].join('|')}`;
}
