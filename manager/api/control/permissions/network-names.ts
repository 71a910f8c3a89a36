// A service's name, aliases and hostname become DNS names for every container on its networks. On a network that is shared with
// another team, such a name could attract that team's connections.
import type {
  NetworkAttachmentConfig,
  ServiceSpec,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { findNetwork } from './references.ts';
import { type Context, ownsService, type Restriction, setting } from './rules.ts';

type ServiceContext = Context<ServiceSpec>;

/** Placeholders whose values the caller cannot choose. */
const FIXED_PLACEHOLDER = /\{\{ *\.(Service\.ID|Node\.(ID|Hostname)|Task\.(ID|Name|Slot)) *\}\}/g;

export function serviceName(name: string, context: ServiceContext): Restriction[] {
  return onAllNetworks(name, context);
}

export function hostname(template: string, context: ServiceContext): Restriction[] {
  const name = template
    .replaceAll(/\{\{ *\.Service\.Name *\}\}/g, () => context.spec.name)
    .replaceAll(FIXED_PLACEHOLDER, '*');
  return onAllNetworks(name, context);
}

export function aliases(
  names: readonly string[],
  context: ServiceContext,
  { target }: NetworkAttachmentConfig,
): Restriction[] {
  return onNetwork(names, target, context);
}

function onAllNetworks(name: string, context: ServiceContext): Restriction[] {
  const attachments = context.spec.task?.networks ?? [];
  return attachments.flatMap(({ target }) => onNetwork([name], target, context));
}

function onNetwork(
  names: readonly string[],
  target: string,
  context: ServiceContext,
): Restriction[] {
  const network = findNetwork(context.view, target);
  const taken = network && foreignNames(network.id, context);
  if (taken === undefined) return [];
  return names
    .filter((name) => /\.|\{\{/.test(name) || taken.has(name.toLowerCase()))
    .map((name) =>
      setting(
        'unscoped',
        `the DNS name ${name} on the shared network ${network?.spec?.name}, where it could hide a name that other services use`,
      ),
    );
}

/**
 * Returns the DNS names that services outside the caller's scope can resolve, if any such service is on the network. A
 * container searches all its networks for a name, so the names on those services' other networks count too.
 */
function foreignNames(networkId: string, context: ServiceContext): Set<string> | undefined {
  const foreign = [...context.view.all('service')].flatMap(({ spec }) =>
    spec === undefined || ownsService(context, spec) ? [] : [spec],
  );
  const attachments = (spec: ServiceSpec) => spec.task?.networks ?? [];
  const peers = foreign.filter((spec) =>
    attachments(spec).some(({ target }) => target === networkId),
  );
  if (peers.length === 0) return undefined;
  const visible = new Set(peers.flatMap(attachments).map(({ target }) => target));
  const stacks = new Set(peers.map(({ labels }) => labels[STACK_LABEL]));
  const names = foreign.flatMap((spec) =>
    attachments(spec).flatMap(({ target, aliases }) => {
      if (!visible.has(target)) return [];
      // A proxy on the networks of many stacks uses full names, because short names such as "web" repeat between stacks.
      const usesAliases = target === networkId || stacks.has(spec.labels[STACK_LABEL]);
      return [
        spec.name,
        ...(usesAliases ? [...aliases, spec.task?.container?.hostname ?? ''] : []),
      ];
    }),
  );
  return new Set(names.map((name) => name.toLowerCase()));
}
