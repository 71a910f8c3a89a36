import type { NamespaceState } from '../../../../agent/network/kernel/state.ts';
import { type HostInputs, HostPlan } from '../../../../agent/network/overlay/host-plan.ts';
import { type NetworkInputs, NetworkPlan } from '../../../../agent/network/overlay/network-plan.ts';
import type { HostSettings } from '../../../../agent/network/overlay/plan.ts';

export function planNetwork(settings: HostSettings, inputs: NetworkInputs): NamespaceState {
  return new NetworkPlan(settings, inputs).desired.state;
}

export function planHost(settings: HostSettings, inputs: HostInputs): NamespaceState {
  return new HostPlan(settings, inputs).desired.state;
}
