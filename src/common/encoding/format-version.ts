import { unsupportedFormatError } from '../../base/errors.ts'

/** The versions of a stored format that this release reads. It writes only `current`. */
export interface FormatVersions {
  readonly oldest: number
  readonly current: number
}

/** @throws RaftError (`ERR_UNSUPPORTED_FORMAT`) unless this release reads the version */
export function assertFormatVersion(subject: string, version: number, readable: FormatVersions): void {
  const { oldest, current } = readable
  if (version >= oldest && version <= current) return
  throw unsupportedFormatError(
    `Cannot read ${subject}: it has format version ${version}, and this release reads versions ${oldest} to ${current}`,
  )
}
