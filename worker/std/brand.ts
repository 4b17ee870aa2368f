declare const brand: unique symbol;

/** A nominal string or number type, so that different kinds of id cannot be mixed up. */
export type Brand<T, Name extends string> = T & { readonly [brand]: Name };
