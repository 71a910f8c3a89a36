import type { HeldStorage, Node } from '../gen/shoal/v1/objects.ts';
import { isDown } from '../model/node/down.ts';

/** Reports whether a node's last report shows that a volume or a host path is empty, or has only disposable files. */
export function holdsNothing(node: Node | undefined, name: string): boolean {
  const held = node?.description?.contents?.storage.find((one) => one.name === name);
  // A node that is down can have received writes after its last report.
  if (node === undefined || held === undefined || (held.isOpen && isDown(node))) return false;
  return isWithoutData(held);
}

export function isWithoutData({ content }: HeldStorage): boolean {
  return content === 'empty' || content === 'disposable';
}
