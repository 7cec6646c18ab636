/** What a model implements, so that the compiler also reports the optional fields of `View` that it lacks. */
export type AllFields<View, Model> = View & Record<Exclude<keyof View, keyof Model>, unknown>;
