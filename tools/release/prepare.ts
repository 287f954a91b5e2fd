/**
 * The edits for a release. Repeating them changes nothing, which is how the release workflow checks that they
 * were made.
 */

export interface Release {
  readonly owner: string
  readonly repository: string
  readonly version: string
  /** In the form `YYYY-MM-DD`. */
  readonly date: string
}

type Edit = (text: string, release: Release) => string

const editsByFile: Readonly<Record<string, readonly Edit[]>> = {
  'package.json': [setPackageLinks],
  'CHANGELOG.md': [setChangelogHeading],
  // The landing page of the site copies its install and clone commands from the README.
  'README.md': [setInstallInstructions, setCloneCommand, setStatus, setSiteLink],
  'docs/CONTRIBUTING.md': [removeOwnerNotice],
  'docs/guide/getting-started.md': [setInstallInstructions],
}

/** Returns the new text of each file, by its path. Throws if a file lacks the text to replace. */
export function prepareFiles(release: Release, read: (file: string) => string): Record<string, string> {
  const prepared: Record<string, string> = {}
  for (const [file, edits] of Object.entries(editsByFile)) {
    try {
      prepared[file] = edits.reduce((text, edit) => edit(text, release), read(file))
    } catch (cause) {
      throw new Error(`${file}: ${(cause as Error).message}`, { cause })
    }
  }
  return prepared
}

function setPackageLinks(text: string, release: Release): string {
  const url = repositoryUrl(release)
  const manifest = {
    ...(JSON.parse(text) as object),
    homepage: siteUrl(release),
    repository: { type: 'git', url: `git+${url}.git` },
    bugs: { url: `${url}/issues` },
  }
  return `${JSON.stringify(manifest, null, 2)}\n`
}

function setChangelogHeading(text: string, { version, date }: Release): string {
  const heading = `## [${version}] - `
  const unreleased = '## [Unreleased]'
  if (text.includes(heading)) {
    if (text.includes(unreleased))
      throw new Error(`there are unreleased changes after ${version}. Set a new version first`)
    return text
  }
  if (text.includes(unreleased)) return text.replace(unreleased, heading + date)

  // Only a candidate of this version can be released again without changes.
  const [latestHeading = '', latest = ''] = /^## \[(.+?)\]/m.exec(text) ?? []
  if (!latest.startsWith(`${version}-`))
    throw new Error(`there is no section for ${version}. List its changes under "${unreleased}"`)
  return text.replace(latestHeading, `${heading}${date}\n\nNo changes since ${latest}.\n\n${latestHeading}`)
}

function setCloneCommand(text: string, release: Release): string {
  const command = `git clone ${repositoryUrl(release)}.git && cd ${release.repository}\n`
  return replace(text, /^(git clone .*\n)?(?=npm ci && npm run demo)/m, command)
}

function setInstallInstructions(text: string, release: Release): string {
  // A caret range would accept the next prerelease, which may have another API or protocol.
  const specifier = isPrerelease(release) ? '--save-exact quorate-raft@next' : 'quorate-raft'
  const withoutNotice = text.replace(/^# Not published yet.*\n/m, '')
  return replace(
    withoutNotice,
    /(?<=npm install )(path\/to\/quorate-raft-\*\.tgz|(--save-exact )?quorate-raft(@next)?)/g,
    specifier,
  )
}

function setStatus(text: string, release: Release): string {
  const status = isPrerelease(release) ? 'a release candidate' : 'a stable release'
  return replace(text, /an unreleased version|a release candidate|a stable release/, status)
}

/** The owner deletes the file that this line names, so a published page must not name it. */
function removeOwnerNotice(text: string): string {
  return text.replace(/^.*first-release\.md.*\n/m, '')
}

function setSiteLink(text: string, release: Release): string {
  return replace(text, /^(The site|\[The site\]\(\S+\))/m, `[The site](${siteUrl(release)})`)
}

function repositoryUrl({ owner, repository }: Release): string {
  return `https://github.com/${owner}/${repository}`
}

/** Returns the address that GitHub Pages gives the repository. */
function siteUrl({ owner, repository }: Release): string {
  const host = `${owner.toLowerCase()}.github.io`
  return repository.toLowerCase() === host ? `https://${host}/` : `https://${host}/${repository}/`
}

function isPrerelease({ version }: Release): boolean {
  return version.includes('-')
}

function replace(text: string, pattern: RegExp, replacement: string): string {
  if (text.search(pattern) === -1) throw new Error(`no text matches ${String(pattern)}`)
  return text.replace(pattern, replacement)
}
