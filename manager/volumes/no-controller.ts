import { type CsiController, DriverError } from './controller.ts';

const refuse = () =>
  Promise.reject(new DriverError('UNAVAILABLE', 'this manager cannot reach CSI controllers'));

/** The controller of a manager that has no relay to the drivers. */
export const NO_CONTROLLER: CsiController = {
  createVolume: refuse,
  deleteVolume: refuse,
  publish: refuse,
  unpublish: refuse,
  expand: refuse,
  createSnapshot: refuse,
  deleteSnapshot: refuse,
};
