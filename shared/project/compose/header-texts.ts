import { isList, isMapping, type Node, withEntries } from './node.ts';

const HEADER_OPTION = /^(request|response)[-_]headers$/;

/** Replaces the numbers among the header values of `x-http` with their source text, so that `1.10` does not become `1.1`. */
export function withHeadersAsWritten(file: Node): Node {
  const asWritten = ({ written, ...node }: Node): Node => ({
    ...node,
    value: written ?? node.value,
  });
  const inRoutes = (node: Node): Node =>
    isList(node.value)
      ? { ...node, value: node.value.map(inRoutes) }
      : changed(node, HEADER_OPTION, (headers) => changed(headers, /^/, asWritten));
  const inSection = (section: Node) => changed(section, /^x-http$/, inRoutes);
  return changed(file, /^services$/, (services) =>
    changed(services, /^/, (service) => changed(inSection(service), /^deploy$/, inSection)),
  );
}

/** Applies `change` to the values of a mapping whose keys match. Returns any other node unchanged. */
function changed(node: Node, keys: RegExp, change: (child: Node) => Node): Node {
  if (!isMapping(node.value)) return node;
  return withEntries(
    node,
    [...node.value].map(([key, child]) => [key, keys.test(key) ? change(child) : child]),
  );
}
