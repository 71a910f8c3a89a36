import { type Definition, Op } from '../../../shared/gen/buildkit/ops.ts';

/**
 * Clients pass a result from one build to another as an opaque LLB definition. Shoal's definitions have a single source
 * operation, which references the result with this scheme.
 */
const SCHEME = 'shoal-build://';

/**
 * Returns a definition that references a result. `digest` hashes an encoded operation, which is how operations
 * reference each other.
 */
export function definitionOf(id: string, digest: (bytes: Uint8Array) => string): Definition {
  const source = Op.encode({ inputs: [], source: { identifier: `${SCHEME}${id}` } }).finish();
  const last = Op.encode({ inputs: [{ digest: digest(source), index: 0 }], source: undefined });
  const ops = [source, last.finish()].map((op) => Buffer.from(op));
  return { ops, metadata: Object.fromEntries(ops.map((op) => [digest(op), {}])) };
}

/**
 * Returns the result id in a definition from `definitionOf`. Returns undefined for other definitions, which need
 * BuildKit's solver.
 */
export function resultIdIn(definition: Definition | undefined): string | undefined {
  for (const bytes of definition?.ops ?? []) {
    const identifier = Op.decode(bytes).source?.identifier ?? '';
    if (identifier.startsWith(SCHEME)) return identifier.slice(SCHEME.length);
  }
  return undefined;
}
