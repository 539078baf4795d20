//! The kinds of incompatibility, with Confluent's error types and messages, and Ottla's advice.

/// The registry's `compatibilityPolicy`, which controls the changes allowed to properties and content models.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::json) enum Policy {
    Strict,
    Lenient,
}

/// A kind of incompatibility.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum IncompatibilityKind {
    SchemaAdded,
    TypeNarrowed,
    TypeChanged,
    MaxLengthAdded,
    MaxLengthDecreased,
    MinLengthAdded,
    MinLengthIncreased,
    PatternAdded,
    PatternChanged,
    MaximumAdded,
    MaximumDecreased,
    MinimumAdded,
    MinimumIncreased,
    ExclusiveMaximumAdded,
    ExclusiveMaximumDecreased,
    ExclusiveMinimumAdded,
    ExclusiveMinimumIncreased,
    MultipleOfAdded,
    MultipleOfExpanded,
    MultipleOfChanged,
    RequiredAttributeAdded,
    MaxPropertiesAdded,
    MaxPropertiesDecreased,
    MinPropertiesAdded,
    MinPropertiesIncreased,
    AdditionalPropertiesRemoved,
    AdditionalPropertiesNarrowed,
    DependencyArrayAdded,
    DependencyArrayExtended,
    DependencyArrayChanged,
    DependencySchemaAdded,
    RequiredPropertyAddedToOpen,
    RequiredPropertyWithDefaultAddedToOpen,
    OptionalPropertyAddedToOpen,
    RequiredPropertyAddedToUnopen,
    PropertyRemovedFromClosed,
    PropertyRemovedNotCovered,
    PropertyAddedNotCovered,
    UnevaluatedPropertiesRemoved,
    UnevaluatedPropertiesNarrowed,
    MaxItemsAdded,
    MaxItemsDecreased,
    MinItemsAdded,
    MinItemsIncreased,
    MaxContainsAdded,
    MaxContainsDecreased,
    MinContainsAdded,
    MinContainsIncreased,
    UniqueItemsAdded,
    AdditionalItemsRemoved,
    AdditionalItemsNarrowed,
    UnevaluatedItemsRemoved,
    UnevaluatedItemsNarrowed,
    ItemAddedToOpen,
    ItemRemovedFromClosed,
    ItemRemovedNotCovered,
    ItemAddedNotCovered,
    EnumArrayNarrowed,
    EnumArrayChanged,
    CombinedTypeChanged,
    ProductTypeExtended,
    SumTypeNarrowed,
    CombinedTypeSubschemasChanged,
    NotTypeExtended,
    TooLarge,
}

pub(super) struct KindInfo {
    kind: IncompatibilityKind,
    pub(super) name: &'static str,
    /// The message template: `{path}` is the location, and each `%s` is "old" or "new".
    pub(super) message: &'static str,
    pub(super) advice: &'static str,
}

impl IncompatibilityKind {
    pub(super) fn info(self) -> &'static KindInfo {
        // The fallback is never used: a test checks that every kind has a row in `KIND_INFO`.
        KIND_INFO.iter().find(|info| info.kind == self).unwrap_or(&KIND_INFO[0])
    }

    /// Whether the policy permits this change.
    pub(super) fn is_allowed(self, policy: Policy) -> bool {
        policy == Policy::Lenient
            && matches!(
                self,
                IncompatibilityKind::AdditionalPropertiesNarrowed
                    | IncompatibilityKind::AdditionalPropertiesRemoved
                    | IncompatibilityKind::UnevaluatedPropertiesNarrowed
                    | IncompatibilityKind::UnevaluatedPropertiesRemoved
                    | IncompatibilityKind::RequiredPropertyWithDefaultAddedToOpen
                    | IncompatibilityKind::OptionalPropertyAddedToOpen
                    | IncompatibilityKind::PropertyRemovedFromClosed
                    | IncompatibilityKind::PropertyAddedNotCovered
                    | IncompatibilityKind::PropertyRemovedNotCovered
            )
    }
}

const NO_MESSAGE: &str = "";
const ADDED_MESSAGE: &str = "The keyword at path '{path}' in the %s schema is not present in the %s schema";
const INCREASED_MESSAGE: &str = "The value at path '{path}' in the %s schema is more than its value in the %s schema";
const DECREASED_MESSAGE: &str = "The value at path '{path}' in the %s schema is less than its value in the %s schema";
const CHANGED_MESSAGE: &str = "The value at path '{path}' is different between the %s and %s schema";
const FEWER_ELEMENTS_MESSAGE: &str =
    "An array or combined type at path '{path}' has fewer elements in the %s schema than the %s schema";
const MORE_ELEMENTS_MESSAGE: &str =
    "An array or combined type at path '{path}' has more elements in the %s schema than the %s schema";
const TYPE_MESSAGE: &str = "A type at path '{path}' is different between the %s schema and the %s schema";
const ADDED_TO_OPEN_MESSAGE: &str = "The %s schema has an open content model and has a property or item at path '{path}' which \
                             is missing in the %s schema";
const ADDED_TO_UNOPEN_MESSAGE: &str = "The %s schema has an unopen content model and has a required property at path '{path}' \
                               which is missing in the %s schema";
const REMOVED_FROM_CLOSED_MESSAGE: &str = "The %s has a closed content model and is missing a property or item present at path \
                                   '{path}' in the %s schema";
const REMOVED_NOT_COVERED_MESSAGE: &str = "A property or item is missing in the %s schema but present at path '{path}' in the %s \
                                   schema and is not covered by its partially open content model";
const ADDED_NOT_COVERED_MESSAGE: &str = "The %s schema has a property or item at path '{path}' which is missing in the %s schema \
                                 and is not covered by its partially open content model";
const TOO_LARGE_MESSAGE: &str = "The %s schema and the %s schema are too large to be compared, or nested too deeply";

const NEW_LIMIT_ADVICE: &str =
    "earlier records may violate this new constraint: remove it, or enforce it outside the schema";
const WIDEN_ADVICE: &str = "earlier records may be outside the new limit: limits can only be widened";
const NUMBER_ADVICE: &str = "earlier records may have fractional numbers here: keep the type number";
const TYPE_ADVICE: &str = "earlier records use the old type here: allow both, as in \"type\": [\"string\", \"null\"], or add a new \
     property for the new type";
const PATTERN_ADVICE: &str = "earlier records may not match the new pattern: keep the old pattern, or remove it";
const DIVISOR_ADVICE: &str = "earlier records contain multiples of the old value: the new multipleOf must divide it";
const REQUIRED_ADVICE: &str = "earlier records may lack this property: give it a default, or do not require it";
const REQUIRED_IN_OPEN_ADVICE: &str = "the earlier schema has an open content model, so its records may omit this property or give it any value. \
     Make it optional, and give it the schema true";
const OPEN_ADVICE: &str = "the earlier schema has an open content model, so its records may have this property with any value. Give it \
     the schema true, or use compatibilityPolicy LENIENT. Optional properties can be added to a schema that is \
     closed with \"additionalProperties\": false; to close it, register one version with compatibility NONE";
const CLOSED_ADVICE: &str = "earlier records may have properties that are now forbidden: keep additionalProperties and \
     unevaluatedProperties unchanged, or close the schema by registering one version with compatibility NONE";
const DEPENDENCY_ADVICE: &str =
    "earlier records may have this property without its dependencies: do not add dependencies";
const REMOVED_ADVICE: &str = "earlier records have this property, which \"additionalProperties\": false now forbids: keep it, or give it \
     the schema true";
const REMOVED_UNCOVERED_ADVICE: &str =
    "earlier records have this property, which additionalProperties or patternProperties do not allow: keep it";
const ADDED_UNCOVERED_ADVICE: &str = "earlier records may have this property with any value that additionalProperties or patternProperties allow: \
     give it a schema that accepts all those values";
const ITEMS_CLOSED_ADVICE: &str =
    "earlier records may have additional items that are now forbidden: continue to allow them";
const ITEM_IN_OPEN_ADVICE: &str = "earlier records may have any value at this array position: give it the schema true";
const ITEM_REMOVED_ADVICE: &str =
    "earlier records have this item, which the rule for additional items does not allow: keep it";
const ITEM_ADDED_ADVICE: &str =
    "earlier records may have any allowed additional item at this position: accept all those values";
const ENUM_ADVICE: &str = "earlier records may have a value that was removed: values can only be added";
const CRITERION_ADVICE: &str =
    "earlier records may not satisfy the new keyword: oneOf can become anyOf, but not the reverse";
const PRODUCT_ADVICE: &str = "earlier records may not satisfy an additional allOf subschema: do not add one";
const SUM_ADVICE: &str = "earlier records may match a subschema that was removed: subschemas can only be added";
const BRANCHES_ADVICE: &str =
    "a changed subschema no longer accepts its earlier records: keep the old subschemas, and add a new one";
const NOT_ADVICE: &str =
    "the schema now excludes values that earlier records may have: do not exclude more than before";
const TOO_LARGE_ADVICE: &str = "split the schema into several subjects, or register it with compatibility NONE";

const fn row(kind: IncompatibilityKind, name: &'static str, message: &'static str, advice: &'static str) -> KindInfo {
    KindInfo { kind, name, message, advice }
}

const KIND_INFO: &[KindInfo] = &[
    row(IncompatibilityKind::SchemaAdded, "SCHEMA_ADDED", NO_MESSAGE, NEW_LIMIT_ADVICE),
    row(IncompatibilityKind::TypeNarrowed, "TYPE_NARROWED", TYPE_MESSAGE, NUMBER_ADVICE),
    row(IncompatibilityKind::TypeChanged, "TYPE_CHANGED", TYPE_MESSAGE, TYPE_ADVICE),
    row(IncompatibilityKind::MaxLengthAdded, "MAX_LENGTH_ADDED", ADDED_MESSAGE, NEW_LIMIT_ADVICE),
    row(IncompatibilityKind::MaxLengthDecreased, "MAX_LENGTH_DECREASED", DECREASED_MESSAGE, WIDEN_ADVICE),
    row(IncompatibilityKind::MinLengthAdded, "MIN_LENGTH_ADDED", ADDED_MESSAGE, NEW_LIMIT_ADVICE),
    row(IncompatibilityKind::MinLengthIncreased, "MIN_LENGTH_INCREASED", INCREASED_MESSAGE, WIDEN_ADVICE),
    row(IncompatibilityKind::PatternAdded, "PATTERN_ADDED", ADDED_MESSAGE, NEW_LIMIT_ADVICE),
    row(IncompatibilityKind::PatternChanged, "PATTERN_CHANGED", CHANGED_MESSAGE, PATTERN_ADVICE),
    row(IncompatibilityKind::MaximumAdded, "MAXIMUM_ADDED", ADDED_MESSAGE, NEW_LIMIT_ADVICE),
    row(IncompatibilityKind::MaximumDecreased, "MAXIMUM_DECREASED", DECREASED_MESSAGE, WIDEN_ADVICE),
    row(IncompatibilityKind::MinimumAdded, "MINIMUM_ADDED", ADDED_MESSAGE, NEW_LIMIT_ADVICE),
    row(IncompatibilityKind::MinimumIncreased, "MINIMUM_INCREASED", INCREASED_MESSAGE, WIDEN_ADVICE),
    row(IncompatibilityKind::ExclusiveMaximumAdded, "EXCLUSIVE_MAXIMUM_ADDED", ADDED_MESSAGE, NEW_LIMIT_ADVICE),
    row(IncompatibilityKind::ExclusiveMaximumDecreased, "EXCLUSIVE_MAXIMUM_DECREASED", DECREASED_MESSAGE, WIDEN_ADVICE),
    row(IncompatibilityKind::ExclusiveMinimumAdded, "EXCLUSIVE_MINIMUM_ADDED", ADDED_MESSAGE, NEW_LIMIT_ADVICE),
    row(IncompatibilityKind::ExclusiveMinimumIncreased, "EXCLUSIVE_MINIMUM_INCREASED", INCREASED_MESSAGE, WIDEN_ADVICE),
    row(IncompatibilityKind::MultipleOfAdded, "MULTIPLE_OF_ADDED", ADDED_MESSAGE, NEW_LIMIT_ADVICE),
    row(IncompatibilityKind::MultipleOfExpanded, "MULTIPLE_OF_EXPANDED", INCREASED_MESSAGE, DIVISOR_ADVICE),
    row(IncompatibilityKind::MultipleOfChanged, "MULTIPLE_OF_CHANGED", CHANGED_MESSAGE, DIVISOR_ADVICE),
    row(IncompatibilityKind::RequiredAttributeAdded, "REQUIRED_ATTRIBUTE_ADDED", ADDED_MESSAGE, REQUIRED_ADVICE),
    row(IncompatibilityKind::MaxPropertiesAdded, "MAX_PROPERTIES_ADDED", ADDED_MESSAGE, NEW_LIMIT_ADVICE),
    row(IncompatibilityKind::MaxPropertiesDecreased, "MAX_PROPERTIES_DECREASED", DECREASED_MESSAGE, WIDEN_ADVICE),
    row(IncompatibilityKind::MinPropertiesAdded, "MIN_PROPERTIES_ADDED", ADDED_MESSAGE, NEW_LIMIT_ADVICE),
    row(IncompatibilityKind::MinPropertiesIncreased, "MIN_PROPERTIES_INCREASED", INCREASED_MESSAGE, WIDEN_ADVICE),
    row(
        IncompatibilityKind::AdditionalPropertiesRemoved,
        "ADDITIONAL_PROPERTIES_REMOVED",
        ADDED_MESSAGE,
        CLOSED_ADVICE,
    ),
    row(
        IncompatibilityKind::AdditionalPropertiesNarrowed,
        "ADDITIONAL_PROPERTIES_NARROWED",
        FEWER_ELEMENTS_MESSAGE,
        CLOSED_ADVICE,
    ),
    row(IncompatibilityKind::DependencyArrayAdded, "DEPENDENCY_ARRAY_ADDED", ADDED_MESSAGE, DEPENDENCY_ADVICE),
    row(
        IncompatibilityKind::DependencyArrayExtended,
        "DEPENDENCY_ARRAY_EXTENDED",
        MORE_ELEMENTS_MESSAGE,
        DEPENDENCY_ADVICE,
    ),
    row(IncompatibilityKind::DependencyArrayChanged, "DEPENDENCY_ARRAY_CHANGED", CHANGED_MESSAGE, DEPENDENCY_ADVICE),
    row(IncompatibilityKind::DependencySchemaAdded, "DEPENDENCY_SCHEMA_ADDED", ADDED_MESSAGE, DEPENDENCY_ADVICE),
    row(
        IncompatibilityKind::RequiredPropertyAddedToOpen,
        "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
        ADDED_TO_OPEN_MESSAGE,
        REQUIRED_IN_OPEN_ADVICE,
    ),
    row(
        IncompatibilityKind::RequiredPropertyWithDefaultAddedToOpen,
        "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL",
        ADDED_TO_OPEN_MESSAGE,
        OPEN_ADVICE,
    ),
    row(
        IncompatibilityKind::OptionalPropertyAddedToOpen,
        "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
        ADDED_TO_OPEN_MESSAGE,
        OPEN_ADVICE,
    ),
    row(
        IncompatibilityKind::RequiredPropertyAddedToUnopen,
        "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL",
        ADDED_TO_UNOPEN_MESSAGE,
        REQUIRED_ADVICE,
    ),
    row(
        IncompatibilityKind::PropertyRemovedFromClosed,
        "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
        REMOVED_FROM_CLOSED_MESSAGE,
        REMOVED_ADVICE,
    ),
    row(
        IncompatibilityKind::PropertyRemovedNotCovered,
        "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
        REMOVED_NOT_COVERED_MESSAGE,
        REMOVED_UNCOVERED_ADVICE,
    ),
    row(
        IncompatibilityKind::PropertyAddedNotCovered,
        "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
        ADDED_NOT_COVERED_MESSAGE,
        ADDED_UNCOVERED_ADVICE,
    ),
    row(
        IncompatibilityKind::UnevaluatedPropertiesRemoved,
        "UNEVALUATED_PROPERTIES_REMOVED",
        ADDED_MESSAGE,
        CLOSED_ADVICE,
    ),
    row(
        IncompatibilityKind::UnevaluatedPropertiesNarrowed,
        "UNEVALUATED_PROPERTIES_NARROWED",
        FEWER_ELEMENTS_MESSAGE,
        CLOSED_ADVICE,
    ),
    row(IncompatibilityKind::MaxItemsAdded, "MAX_ITEMS_ADDED", ADDED_MESSAGE, NEW_LIMIT_ADVICE),
    row(IncompatibilityKind::MaxItemsDecreased, "MAX_ITEMS_DECREASED", DECREASED_MESSAGE, WIDEN_ADVICE),
    row(IncompatibilityKind::MinItemsAdded, "MIN_ITEMS_ADDED", ADDED_MESSAGE, NEW_LIMIT_ADVICE),
    row(IncompatibilityKind::MinItemsIncreased, "MIN_ITEMS_INCREASED", INCREASED_MESSAGE, WIDEN_ADVICE),
    row(IncompatibilityKind::MaxContainsAdded, "MAX_CONTAINS_ADDED", ADDED_MESSAGE, NEW_LIMIT_ADVICE),
    row(IncompatibilityKind::MaxContainsDecreased, "MAX_CONTAINS_DECREASED", DECREASED_MESSAGE, WIDEN_ADVICE),
    row(IncompatibilityKind::MinContainsAdded, "MIN_CONTAINS_ADDED", ADDED_MESSAGE, NEW_LIMIT_ADVICE),
    row(IncompatibilityKind::MinContainsIncreased, "MIN_CONTAINS_INCREASED", INCREASED_MESSAGE, WIDEN_ADVICE),
    row(IncompatibilityKind::UniqueItemsAdded, "UNIQUE_ITEMS_ADDED", ADDED_MESSAGE, NEW_LIMIT_ADVICE),
    row(IncompatibilityKind::AdditionalItemsRemoved, "ADDITIONAL_ITEMS_REMOVED", ADDED_MESSAGE, ITEMS_CLOSED_ADVICE),
    row(
        IncompatibilityKind::AdditionalItemsNarrowed,
        "ADDITIONAL_ITEMS_NARROWED",
        FEWER_ELEMENTS_MESSAGE,
        ITEMS_CLOSED_ADVICE,
    ),
    row(IncompatibilityKind::UnevaluatedItemsRemoved, "UNEVALUATED_ITEMS_REMOVED", ADDED_MESSAGE, ITEMS_CLOSED_ADVICE),
    row(
        IncompatibilityKind::UnevaluatedItemsNarrowed,
        "UNEVALUATED_ITEMS_NARROWED",
        FEWER_ELEMENTS_MESSAGE,
        ITEMS_CLOSED_ADVICE,
    ),
    row(
        IncompatibilityKind::ItemAddedToOpen,
        "ITEM_ADDED_TO_OPEN_CONTENT_MODEL",
        ADDED_TO_OPEN_MESSAGE,
        ITEM_IN_OPEN_ADVICE,
    ),
    row(
        IncompatibilityKind::ItemRemovedFromClosed,
        "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL",
        REMOVED_FROM_CLOSED_MESSAGE,
        ITEM_REMOVED_ADVICE,
    ),
    row(
        IncompatibilityKind::ItemRemovedNotCovered,
        "ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
        REMOVED_NOT_COVERED_MESSAGE,
        ITEM_REMOVED_ADVICE,
    ),
    row(
        IncompatibilityKind::ItemAddedNotCovered,
        "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
        ADDED_NOT_COVERED_MESSAGE,
        ITEM_ADDED_ADVICE,
    ),
    row(IncompatibilityKind::EnumArrayNarrowed, "ENUM_ARRAY_NARROWED", FEWER_ELEMENTS_MESSAGE, ENUM_ADVICE),
    row(IncompatibilityKind::EnumArrayChanged, "ENUM_ARRAY_CHANGED", TYPE_MESSAGE, ENUM_ADVICE),
    row(IncompatibilityKind::CombinedTypeChanged, "COMBINED_TYPE_CHANGED", TYPE_MESSAGE, CRITERION_ADVICE),
    row(IncompatibilityKind::ProductTypeExtended, "PRODUCT_TYPE_EXTENDED", MORE_ELEMENTS_MESSAGE, PRODUCT_ADVICE),
    row(IncompatibilityKind::SumTypeNarrowed, "SUM_TYPE_NARROWED", FEWER_ELEMENTS_MESSAGE, SUM_ADVICE),
    row(
        IncompatibilityKind::CombinedTypeSubschemasChanged,
        "COMBINED_TYPE_SUBSCHEMAS_CHANGED",
        TYPE_MESSAGE,
        BRANCHES_ADVICE,
    ),
    row(IncompatibilityKind::NotTypeExtended, "NOT_TYPE_EXTENDED", MORE_ELEMENTS_MESSAGE, NOT_ADVICE),
    row(IncompatibilityKind::TooLarge, "SCHEMAS_TOO_LARGE_TO_COMPARE", TOO_LARGE_MESSAGE, TOO_LARGE_ADVICE),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_has_a_row() {
        assert_eq!(KIND_INFO.len(), IncompatibilityKind::TooLarge as usize + 1);
        assert!(KIND_INFO.iter().enumerate().all(|(at, info)| info.kind as usize == at));
    }
}
