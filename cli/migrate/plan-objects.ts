import type { ImageJson, NetworkJson } from '../../shared/docker/api/engine.ts';
import type { FileJson, NodeJson } from '../../shared/docker/api/swarm.ts';
import { hostnameOf } from '../output/hostname.ts';
import { convertNetwork } from './convert-network.ts';
import { namesOf } from './image-names.ts';
import type { FileJob, ImageJob, Item, NetworkJob, NodeJob } from './plan-types.ts';
import type { DockerSnapshot, ShoalSnapshot } from './snapshots.ts';

/**
 * Plans copying a node's labels and availability to the Shoal node with the same hostname. Returns undefined if there
 * is nothing to copy.
 */
export function planNode(node: NodeJson, { nodes }: ShoalSnapshot): Item<NodeJob> | undefined {
  const { Labels, Availability } = node.Spec;
  const labels = Object.entries(Labels ?? {});
  if (labels.length === 0 && Availability === 'active') return undefined;
  const name = hostnameOf(node);
  const item = { kind: 'node', name } as const;
  const here = nodes.find(({ Description }) => Description.Hostname === name);
  const unmet = [
    ...labels.map(([key, value]) => `label ${key}=${value}`),
    ...(Availability === 'active' ? [] : [`availability ${Availability}`]),
  ];
  if (here === undefined) {
    const notes = [
      `${unmet.join(', ')}: no Shoal node has this hostname; run this command again after the node joins`,
    ];
    return { ...item, verdict: 'wait', notes };
  }
  const own = here.Spec.Labels ?? {};
  const isSame = labels.every(([key, value]) => own[key] === value);
  const availability = Availability === 'active' ? here.Spec.Availability : Availability;
  if (isSame && availability === here.Spec.Availability) {
    return { ...item, verdict: 'there', notes: [] };
  }
  const job = { id: here.ID, labels: { ...own, ...Labels }, availability };
  return { ...item, verdict: 'make', notes: [unmet.join(', ')], job };
}

export function planImage(image: ImageJson, { images }: ShoalSnapshot): Item<ImageJob> {
  const names = namesOf(image);
  const name = names[0] ?? image.Id;
  const item = { kind: 'image', name } as const;
  const isNamed = names.every((each) => images.has(each));
  if (isNamed && images.has(image.Id)) return { ...item, verdict: 'there', notes: [] };
  if (isNamed && names.length > 0) {
    return {
      ...item,
      verdict: 'there',
      notes: ['a different image with this name exists in Shoal: skipped'],
    };
  }
  const job = { names: names.length > 0 ? names : [image.Id], bytes: image.Size };
  return { ...item, verdict: 'make', notes: [], job };
}

export function planNetwork(
  network: NetworkJson,
  old: DockerSnapshot,
  now: ShoalSnapshot,
  sharesHost: boolean,
): Item<NetworkJob> {
  const item = { kind: 'network', name: network.Name } as const;
  const here = now.networks.find(({ Name }) => Name === network.Name);
  if (here !== undefined && here.Driver !== network.Driver) {
    const notes = [`a network with this name exists in Shoal with the driver ${here.Driver}`];
    return { ...item, verdict: 'no', notes };
  }
  if (here !== undefined) return { ...item, verdict: 'there', notes: [] };
  const { body, problems, notes } = convertNetwork(network, old.pools, sharesHost);
  return problems.length > 0
    ? { ...item, verdict: 'no', notes: problems }
    : { ...item, verdict: 'make', notes, job: { body } };
}

export function planFile(
  kind: 'config' | 'secret',
  { ID, Spec }: FileJson,
  here: readonly FileJson[],
): Item<FileJob> {
  const item = { kind, name: Spec.Name } as const;
  const same = here.find((other) => other.Spec.Name === Spec.Name);
  if (Spec.Driver && !same?.Spec.Driver) {
    const notes = [
      `the secret's content comes from the driver "${Spec.Driver.Name}": run the plugin on the Shoal managers, and create the secret with "docker secret create --driver"`,
    ];
    return { ...item, verdict: 'no', notes };
  }
  if (same !== undefined && same.Spec.Data !== Spec.Data) {
    return {
      ...item,
      verdict: 'no',
      notes: [`a ${kind} with this name exists in Shoal with different content`],
    };
  }
  if (same !== undefined) return { ...item, verdict: 'there', notes: [] };
  const { Name, Labels, Data, Templating } = Spec;
  const spec = {
    Name,
    Labels: Labels ?? {},
    ...(Data && { Data }),
    ...(Templating && { Templating }),
  };
  return { ...item, verdict: 'make', notes: [], job: { id: ID, spec } };
}
