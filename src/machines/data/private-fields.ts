/**
 * `new Subclass(object)` adds the private fields of the subclass to `object`, because this constructor
 * returns that object. Such a field is invisible to all other code, like an entry of a WeakMap, but is much
 * cheaper to add and to collect.
 */
export const FieldsOn = function (object: object): object {
  return object
} as unknown as new (object: object) => object
