import type {
  AuditLines,
  AuditQuery,
  CreateCredentialRequest,
  CreateUserRequest,
  ListUsersResponse,
  NewCredential,
  UpdateUserRequest,
} from '../../../shared/gen/shoal/v1/access.ts';
import type { User } from '../../../shared/gen/shoal/v1/objects.ts';

/** User administration on behalf of one caller. Methods throw ShoalError with the manager's error message. */
export interface UserAdministration {
  list(signal?: AbortSignal): Promise<ListUsersResponse>;
  createUser(request: CreateUserRequest, signal?: AbortSignal): Promise<User>;
  updateUser(request: UpdateUserRequest, signal?: AbortSignal): Promise<User>;
  removeUser(name: string, signal?: AbortSignal): Promise<void>;
  createCredential(request: CreateCredentialRequest, signal?: AbortSignal): Promise<NewCredential>;
  removeCredential(reference: string, signal?: AbortSignal): Promise<void>;
  audit(query: AuditQuery, signal?: AbortSignal): Promise<AuditLines>;
}
