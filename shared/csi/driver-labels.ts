import {
  CSI_FENCING_LABEL,
  CSI_ID_LABEL,
  CSI_SOCKET_LABEL,
  CSI_TYPE_LABEL,
} from '../labels/names.ts';

type Labels = Readonly<Record<string, string>>;

/** The settings of a service that runs a CSI driver. */
export type DriverService = Readonly<{
  name: string;
  controller: boolean;
  node: boolean;
  fencesByDetach: boolean;
  /** The path of the driver's socket in its container. */
  socket: string;
}>;

const DEFAULT_SOCKET = '/csi/csi.sock';
const NAME = /^[a-zA-Z0-9]([a-zA-Z0-9_.-]{0,61}[a-zA-Z0-9])?$/;
/** The file name is short because the path of a Unix socket on the host is limited to 107 bytes. */
const SOCKET = /^(\/\w[\w.-]{0,63}){1,8}\/\w[\w.-]{0,31}$/;
const RESERVED_NAMES = ['local', 'replicated'];

/** Returns the driver that a service's labels describe, or undefined if they describe none or are invalid. */
export function driverServiceOf(labels: Labels): DriverService | undefined {
  const name = labels[CSI_ID_LABEL];
  if (name === undefined || driverLabelErrors(labels).length > 0) return undefined;
  return {
    name,
    controller: labels[CSI_TYPE_LABEL] !== 'node',
    node: labels[CSI_TYPE_LABEL] !== 'controller',
    fencesByDetach: labels[CSI_FENCING_LABEL] !== undefined,
    socket: labels[CSI_SOCKET_LABEL] ?? DEFAULT_SOCKET,
  };
}

export function driverLabelErrors(labels: Labels): string[] {
  const name = labels[CSI_ID_LABEL];
  if (name === undefined) {
    return [CSI_TYPE_LABEL, CSI_FENCING_LABEL, CSI_SOCKET_LABEL]
      .filter((label) => labels[label] !== undefined)
      .map((label) => `${label} requires ${CSI_ID_LABEL}`);
  }
  const errors: string[] = [];
  const reject = (label: string, remedy: string) =>
    errors.push(`${label} ${JSON.stringify(labels[label] ?? '')} is not valid: ${remedy}`);
  if (!NAME.test(name) || RESERVED_NAMES.includes(name)) {
    reject(
      CSI_ID_LABEL,
      'use up to 63 letters, digits, dots, dashes and underscores, other than local and replicated',
    );
  }
  const type = labels[CSI_TYPE_LABEL] ?? '';
  if (!['controller', 'node', 'monolith'].includes(type)) {
    reject(CSI_TYPE_LABEL, 'use controller, node or monolith');
  }
  const fencing = labels[CSI_FENCING_LABEL];
  if (fencing !== undefined && (fencing !== 'detach' || type === 'node')) {
    reject(CSI_FENCING_LABEL, 'use detach, on a controller or a monolith');
  }
  if (!SOCKET.test(labels[CSI_SOCKET_LABEL] ?? DEFAULT_SOCKET)) {
    reject(
      CSI_SOCKET_LABEL,
      `use an absolute path in its own directory, such as ${DEFAULT_SOCKET}`,
    );
  }
  return errors;
}
