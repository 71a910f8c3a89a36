import type { NodeAccountJson } from '../../../../shared/docker/api/advice.ts';
import type { NodeAccount } from '../../../../shared/gen/shoal/v1/control.ts';

/** Returns the field `Account`, or no field if the account or the node's size is unknown. */
export function accountField(
  account: NodeAccount | undefined,
): Readonly<{ Account?: NodeAccountJson }> {
  if (!account?.totalBytes) return {};
  const { totalBytes, setAsideBytes, reservedBytes, expectedBytes, unmeasuredTasks } = account;
  return {
    Account: {
      TotalBytes: totalBytes,
      ...(setAsideBytes !== undefined && { SetAsideBytes: setAsideBytes }),
      ReservedBytes: reservedBytes,
      ...(expectedBytes !== undefined && { ExpectedBytes: expectedBytes }),
      UnmeasuredTasks: unmeasuredTasks,
    },
  };
}
