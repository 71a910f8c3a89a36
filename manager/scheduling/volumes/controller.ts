import type { Volume, VolumeClaim } from '../../../shared/gen/shoal/v1/objects.ts';
import type { VolumeInfo, VolumeSnapshot } from '../../../shared/gen/shoal/v1/storage.ts';

/** The parameters that all calls to a CSI controller share. */
export type ControllerCall = Readonly<{
  /** The node whose agent relays the call. The node's description lists a controller for the volume's driver. */
  nodeId: string;
  volume: Volume;
  /** The values of `VolumeSpec.secrets`, by key. */
  secrets: Readonly<Record<string, string>>;
  /** A call must not reach the driver after this time, so the relay must not queue or retry it. */
  timeoutMs: number;
  signal: AbortSignal;
}>;

/**
 * The controller service of the CSI drivers. Each method makes one call. A rejection that is not a `DriverError` means
 * that the call might still be in flight. All calls except `publish` and `unpublish` can be slow. They then reject with
 * the status IN_PROGRESS, and calling the method again waits for the same call.
 */
export interface CsiController {
  /** Uses `storageNameOf` as the name, and `spec.source.driverSnapshotId` as the content source. */
  createVolume(
    call: ControllerCall,
  ): Promise<Pick<VolumeInfo, 'volumeId' | 'capacityBytes' | 'context' | 'accessible'>>;
  deleteVolume(call: ControllerCall): Promise<void>;
  /** Attaches the volume to `claim.driverNodeId`, and returns the publish context. */
  publish(call: ControllerCall, claim: VolumeClaim): Promise<Record<string, string>>;
  unpublish(call: ControllerCall, claim: VolumeClaim): Promise<void>;
  /** Expands the volume to `spec.requiredBytes`. */
  expand(call: ControllerCall): Promise<{ capacityBytes: number; nodeExpansionRequired: boolean }>;
  /** Uses the snapshot's id as the name. */
  createSnapshot(
    call: ControllerCall,
    snapshot: VolumeSnapshot,
  ): Promise<Pick<VolumeSnapshot, 'driverSnapshotId' | 'sizeBytes' | 'ready'>>;
  deleteSnapshot(call: ControllerCall, snapshot: VolumeSnapshot): Promise<void>;
}

/**
 * A definite outcome of a call other than success. Either the driver returned an error, or the status is UNAVAILABLE
 * because the call was never sent or the driver has exited, or the status is IN_PROGRESS.
 */
export class DriverError extends Error {
  override readonly name = 'DriverError';
  /** The name of the gRPC status, such as ABORTED. */
  readonly status: string;

  constructor(status: string, message: string) {
    super(message);
    this.status = status;
  }
}
