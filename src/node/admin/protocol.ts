/**
 * The requests of the `quorate-raft` command, and their responses. Both are JSON, without a request id or a
 * status code. A request may also have an attachment, which is bytes that follow the JSON
 * (common/encoding/encoded.ts). A request is limited to `maxCommandBytes` plus 4 KiB, and a response to 64
 * MiB.
 */

import type { ClusterStatus } from '../../cluster/operations/cluster-status.ts'
import type { NodeFacts } from '../../cluster/operations/embedding.ts'
import type { Health } from '../../common/api/health.ts'
import type { JobMetrics } from '../../common/api/job-metrics.ts'
import { attach, detach, toBytes } from '../../common/encoding/encoded.ts'
import type { MachineInfo } from '../../machines/access.ts'
import type { RowPage, TableInfo } from '../../machines/data/rows.ts'
import type { TableRange } from '../../machines/data/table.ts'
import type { MachineStatus } from '../../machines/replica/status.ts'

/**
 * What only the `quorate-raft` command needs to know about a member. A new field must be optional; see
 * {@link MemberView}.
 */
export interface LocalFacts extends NodeFacts {
  /** The member's option `permissions`, in sorted order. Absent if the member restricts no client. */
  readonly permissions?: object | undefined
  /** Whether the member has the option `storage`, so that no subcommand can open its log. */
  readonly hasOwnStorage?: boolean
  /** Whether a transport replaces TCP, so that the members' addresses are not TCP endpoints. */
  readonly hasOwnTransport?: boolean
  /** Risks that do not affect the member's health. */
  readonly warnings: readonly string[]
}

/**
 * The result of `status`: one member's view of itself and its cluster.
 *
 * A field that is added later must be optional, here and in every type that the view includes. The command is
 * in the same package as the member, so during a rolling upgrade, the command on an upgraded host receives
 * the views of earlier members. Those views lack the field.
 */
export interface MemberView extends ClusterStatus, LocalFacts {
  readonly name: string
  readonly health: Health
  /** The checksums of other replicas that have differed from this member's since it started. */
  readonly stateMismatches: number
  readonly snapshotFailures: number
  readonly clients: number
  /** Up to 100 jobs that have failed or are overdue. */
  readonly failingJobs: readonly JobMetrics[]
  readonly machines: readonly MachineStatus[]
}

interface StateRequest {
  /** Reads the member's own state, without a quorum. */
  isLocal?: boolean | undefined
}

interface MachineRequest {
  /**
   * The name of the machine, the name of the method and the arguments, as an array in the encoding of
   * `jsonCodec`.
   */
  call: string
}

interface OperationRequest {
  /**
   * The name of the machine, the name of an operation (work that a built-in machine offers to the CLI)
   * and the arguments, as an encoded array. It is not part of the JSON, because base64 would make a value too
   * large for a request.
   */
  attachment: Uint8Array
}

/** The arguments and the result of each type of request. */
export interface AdminRequests {
  status: { args: object; result: MemberView }
  removeMember: { args: { name: string }; result: null }
  promote: { args: { name: string }; result: null }
  setVoterCount: { args: { count: number }; result: null }
  revoke: { args: { name: string }; result: null }
  transferLeadership: { args: { name?: string | undefined }; result: string }
  activateVersion: { args: object; result: number }
  /** The backup precedes the result, in `data` frames. */
  backup: { args: { isLocal: boolean }; result: null }
  listMachines: { args: object; result: readonly MachineInfo[] }
  /** The results are in the encoding of `jsonCodec`. */
  queryMachine: { args: MachineRequest; result: string }
  commandMachine: { args: MachineRequest; result: string }
  /** Each item of the operation precedes the result, encoded in a `data` frame. */
  readMachine: { args: OperationRequest; result: null }
  changeMachine: { args: OperationRequest; result: null }
  listTables: { args: StateRequest; result: readonly { name: string; tables: readonly TableInfo[] }[] }
  readRows: { args: StateRequest & { machine: string; table: string; range: TableRange }; result: RowPage }
}

export type AdminType = keyof AdminRequests

export type AdminRequest<Type extends AdminType> = AdminRequests[Type]['args'] & {
  readonly type: Type
  /** The default is that of the method that the request calls. */
  readonly timeoutMs?: number | undefined
}

/** An error of the public API, without its advice, which addresses programmers and not operators. */
export interface AdminFailure {
  readonly code: string
  readonly reason?: string | undefined
  readonly message: string
}

export type AdminResponse<Type extends AdminType> =
  | { readonly result: AdminRequests[Type]['result'] }
  | { readonly error: AdminFailure }

export function encodeRequest({
  attachment,
  ...fields
}: Partial<OperationRequest> & AdminRequest<AdminType>): Uint8Array {
  return toBytes(attach(JSON.stringify(fields), attachment === undefined ? [] : [attachment]))
}

/** Returns `null` if the request is malformed. */
export function decodeRequest(bytes: Uint8Array): { readonly type?: unknown } | null {
  try {
    const [text, [attachment]] = detach(bytes)
    return { ...(JSON.parse(text) as object), attachment } as object
  } catch {
    return null
  }
}
