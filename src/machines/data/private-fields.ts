/**
 * A base class whose constructor returns its argument. That makes the argument the `this` of a subclass, so
 * `new Subclass(object)` adds the private fields of the subclass to `object`, and returns `object`. Such a
 * field is invisible to all other code, like an entry of a WeakMap, but is much cheaper to add and to
 * collect. The cast is needed because TypeScript does not accept a function as a base class.
 */
export const FieldsOn = function (object: object): object {
  return object
} as unknown as new (object: object) => object
