/** Tracks which parts of the stage have text in the current frame, so that no label covers other text. */

import {
  type Box,
  boxAround,
  contains,
  type Curve,
  distance,
  type Point,
  pointOn,
  type Size,
} from './geometry.ts'

/** Labels may overlap by this many pixels, which covers only their padding. */
const tolerance = 2

/** The positions that `claimNear` tries: fractions of the curve, and distances to its side in pixels. */
const fractions = Array.from({ length: 21 }, (_, step) => step / 20)
const nearOffsets = [0, 8, -8, 16, -16, 24, -24, 36, -36]
/** For a label that must appear even on a very small stage. */
export const farOffsets = [...nearOffsets, 48, -48, 60, -60]
/** The cost of each pixel that a label moves in a frame. It is below 1, or a label would never move. */
const jumpCost = 0.8

export class LabelSpace {
  readonly bounds: Box
  readonly #taken: Box[] = []

  constructor(bounds: Box) {
    this.bounds = bounds
  }

  /** Marks the box of something that is always drawn. */
  reserve(box: Box): void {
    this.#taken.push(box)
  }

  /** Reserves the box if it is free, and returns whether it was. */
  claim(box: Box): boolean {
    const isFree = this.#isFree(box)
    if (isFree) this.reserve(box)
    return isFree
  }

  /**
   * Reserves the free position on or beside a curve that is closest to its point at `fraction`. Returns the
   * center of the label, or `null` if there is no room.
   * @param previous - The label's center in the previous frame. Positions near it are preferred, so that the
   * label does not jump between two that are equally good.
   */
  claimNear(
    curve: Curve,
    fraction: number,
    size: Size,
    previous: Point | null = null,
    offsets = nearOffsets,
  ): Point | null {
    const { from, to } = curve
    const length = Math.hypot(to.x - from.x, to.y - from.y) || 1
    const candidates = [fraction, ...fractions].flatMap((along) => {
      const { x, y } = pointOn(curve, along)
      return offsets.map((offset) => ({
        center: { x: x - (offset * (to.y - from.y)) / length, y: y + (offset * (to.x - from.x)) / length },
        // A label beside its curve is harder to attribute than one that has moved along it.
        cost: Math.abs(along - fraction) * length + 3 * Math.abs(offset),
      }))
    })

    if (previous !== null) {
      for (const candidate of candidates) candidate.cost += jumpCost * distance(candidate.center, previous)
      candidates.push({ center: previous, cost: distance(previous, pointOn(curve, fraction)) })
    }

    const best = candidates
      .sort((a, b) => a.cost - b.cost)
      .find(({ center }) => {
        const box = boxAround(center, size)
        const corner = { x: box.x + box.width, y: box.y + box.height }
        return contains(this.bounds, box) && contains(this.bounds, corner) && this.#isFree(box)
      })
    if (best === undefined) return null

    this.reserve(boxAround(best.center, size))
    return best.center
  }

  #isFree(a: Box): boolean {
    return !this.#taken.some(
      (b) =>
        a.x + tolerance < b.x + b.width &&
        b.x + tolerance < a.x + a.width &&
        a.y + tolerance < b.y + b.height &&
        b.y + tolerance < a.y + a.height,
    )
  }
}
