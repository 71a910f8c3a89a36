import type { FloatingAddressJson } from '../docker/api/floating-addresses.ts';

/** Describes where a floating address is, for `shoal status` and the dashboard. */
export function floatingAddressText(one: FloatingAddressJson): string {
  const { Address, State, Holder, Previous, Problem } = one;
  const place = Holder ? `is on ${Holder.Hostname}` : 'is on no node';
  const moving = Previous
    ? `, and ${Previous.Hostname} finishes its connections`
    : ', and is moving';
  const state = State === 'suspended' ? 'is suspended' : place;
  return `The address ${Address} ${state}${State === 'moving' ? moving : ''}${Problem && `: ${Problem}`}.`;
}
