/**
 * A map that evicts its oldest entry when it grows past `maxSize`. Setting a key again doesn't make it newer, so delete
 * the key first to evict the least recently used entry instead.
 */
export class BoundedMap<Key, Value> extends Map<Key, Value> {
  constructor(private readonly maxSize: number) {
    super();
  }

  override set(key: Key, value: Value): this {
    super.set(key, value);
    evictOldest(this, this.maxSize);
    return this;
  }
}

/** A set that evicts its oldest value when it grows past `maxSize`. Adding a value again doesn't make it newer. */
export class BoundedSet<Value> extends Set<Value> {
  constructor(private readonly maxSize: number) {
    super();
  }

  override add(value: Value): this {
    super.add(value);
    evictOldest(this, this.maxSize);
    return this;
  }
}

function evictOldest<Key>(collection: Map<Key, unknown> | Set<Key>, maxSize: number): void {
  if (collection.size <= maxSize) return;
  const oldest = collection.keys().next();
  if (!oldest.done) collection.delete(oldest.value);
}
