//! The kinds of incompatibility, with Confluent's error types and messages, and Ottla's advice.

/// The registry's `compatibilityPolicy`, which controls the changes allowed to properties and content models.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::json) enum Policy {
    Strict,
    Lenient,
}

/// A kind of incompatibility.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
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

pub(super) struct Facts {
    kind: Kind,
    pub(super) name: &'static str,
    /// The message template: `{path}` is the location, and each `%s` is "old" or "new".
    pub(super) sentence: &'static str,
    pub(super) advice: &'static str,
}

impl Kind {
    pub(super) fn facts(self) -> &'static Facts {
        // A test checks that every kind has a row.
        FACTS.iter().find(|facts| facts.kind == self).unwrap_or(&FACTS[0])
    }

    /// Whether the policy permits this change.
    pub(super) fn is_allowed(self, policy: Policy) -> bool {
        policy == Policy::Lenient
            && matches!(
                self,
                Kind::AdditionalPropertiesNarrowed
                    | Kind::AdditionalPropertiesRemoved
                    | Kind::UnevaluatedPropertiesNarrowed
                    | Kind::UnevaluatedPropertiesRemoved
                    | Kind::RequiredPropertyWithDefaultAddedToOpen
                    | Kind::OptionalPropertyAddedToOpen
                    | Kind::PropertyRemovedFromClosed
                    | Kind::PropertyAddedNotCovered
                    | Kind::PropertyRemovedNotCovered
            )
    }
}

const NOTHING: &str = "";
const ADDED: &str = "The keyword at path '{path}' in the %s schema is not present in the %s schema";
const MORE: &str = "The value at path '{path}' in the %s schema is more than its value in the %s schema";
const LESS: &str = "The value at path '{path}' in the %s schema is less than its value in the %s schema";
const CHANGED: &str = "The value at path '{path}' is different between the %s and %s schema";
const FEWER: &str = "An array or combined type at path '{path}' has fewer elements in the %s schema than the %s schema";
const MORE_ELEMENTS: &str =
    "An array or combined type at path '{path}' has more elements in the %s schema than the %s schema";
const TYPE: &str = "A type at path '{path}' is different between the %s schema and the %s schema";
const ADDED_TO_OPEN: &str = "The %s schema has an open content model and has a property or item at path '{path}' which \
                             is missing in the %s schema";
const ADDED_TO_UNOPEN: &str = "The %s schema has an unopen content model and has a required property at path '{path}' \
                               which is missing in the %s schema";
const REMOVED_FROM_CLOSED: &str = "The %s has a closed content model and is missing a property or item present at path \
                                   '{path}' in the %s schema";
const REMOVED_NOT_COVERED: &str = "A property or item is missing in the %s schema but present at path '{path}' in the %s \
                                   schema and is not covered by its partially open content model";
const ADDED_NOT_COVERED: &str = "The %s schema has a property or item at path '{path}' which is missing in the %s schema \
                                 and is not covered by its partially open content model";
const TOO_LARGE_SENTENCE: &str = "The %s schema and the %s schema are too large to be compared, or nested too deeply";

const UNLIMITED: &str = "earlier records may violate this new constraint: remove it, or enforce it outside the schema";
const WIDER: &str = "earlier records may be outside the new limit: limits can only be widened";
const NUMBER: &str = "earlier records may have fractional numbers here: keep the type number";
const TYPE_ADVICE: &str = "earlier records use the old type here: allow both, as in \"type\": [\"string\", \"null\"], or add a new \
     property for the new type";
const PATTERN: &str = "earlier records may not match the new pattern: keep the old pattern, or remove it";
const DIVISOR: &str = "earlier records contain multiples of the old value: the new multipleOf must divide it";
const REQUIRED: &str = "earlier records may lack this property: give it a default, or do not require it";
const REQUIRED_IN_OPEN: &str = "the earlier schema has an open content model, so its records may omit this property or give it any value. \
     Make it optional, and give it the schema true";
const OPEN: &str = "the earlier schema has an open content model, so its records may have this property with any value. Give it \
     the schema true, or use compatibilityPolicy LENIENT. Optional properties can be added to a schema that is \
     closed with \"additionalProperties\": false; to close it, register one version with compatibility NONE";
const CLOSED_NOW: &str = "earlier records may have properties that are now forbidden: keep additionalProperties and \
     unevaluatedProperties unchanged, or close the schema by registering one version with compatibility NONE";
const DEPENDENCY: &str = "earlier records may have this property without its dependencies: do not add dependencies";
const REMOVED: &str = "earlier records have this property, which \"additionalProperties\": false now forbids: keep it, or give it \
     the schema true";
const REMOVED_PARTLY: &str =
    "earlier records have this property, which additionalProperties or patternProperties do not allow: keep it";
const ADDED_PARTLY: &str = "earlier records may have this property with any value that additionalProperties or patternProperties allow: \
     give it a schema that accepts all those values";
const ITEMS_CLOSED_NOW: &str =
    "earlier records may have additional items that are now forbidden: continue to allow them";
const ITEM_IN_OPEN: &str = "earlier records may have any value at this array position: give it the schema true";
const ITEM_REMOVED: &str =
    "earlier records have this item, which the rule for additional items does not allow: keep it";
const ITEM_ADDED_PARTLY: &str =
    "earlier records may have any allowed additional item at this position: accept all those values";
const ENUM: &str = "earlier records may have a value that was removed: values can only be added";
const CRITERION: &str = "earlier records may not satisfy the new keyword: oneOf can become anyOf, but not the reverse";
const PRODUCT: &str = "earlier records may not satisfy an additional allOf subschema: do not add one";
const SUM: &str = "earlier records may match a subschema that was removed: subschemas can only be added";
const BRANCHES: &str =
    "a changed subschema no longer accepts its earlier records: keep the old subschemas, and add a new one";
const NOT: &str = "the schema now excludes values that earlier records may have: do not exclude more than before";
const TOO_LARGE: &str = "split the schema into several subjects, or register it with compatibility NONE";

const fn row(kind: Kind, name: &'static str, sentence: &'static str, advice: &'static str) -> Facts {
    Facts { kind, name, sentence, advice }
}

const FACTS: &[Facts] = &[
    row(Kind::SchemaAdded, "SCHEMA_ADDED", NOTHING, UNLIMITED),
    row(Kind::TypeNarrowed, "TYPE_NARROWED", TYPE, NUMBER),
    row(Kind::TypeChanged, "TYPE_CHANGED", TYPE, TYPE_ADVICE),
    row(Kind::MaxLengthAdded, "MAX_LENGTH_ADDED", ADDED, UNLIMITED),
    row(Kind::MaxLengthDecreased, "MAX_LENGTH_DECREASED", LESS, WIDER),
    row(Kind::MinLengthAdded, "MIN_LENGTH_ADDED", ADDED, UNLIMITED),
    row(Kind::MinLengthIncreased, "MIN_LENGTH_INCREASED", MORE, WIDER),
    row(Kind::PatternAdded, "PATTERN_ADDED", ADDED, UNLIMITED),
    row(Kind::PatternChanged, "PATTERN_CHANGED", CHANGED, PATTERN),
    row(Kind::MaximumAdded, "MAXIMUM_ADDED", ADDED, UNLIMITED),
    row(Kind::MaximumDecreased, "MAXIMUM_DECREASED", LESS, WIDER),
    row(Kind::MinimumAdded, "MINIMUM_ADDED", ADDED, UNLIMITED),
    row(Kind::MinimumIncreased, "MINIMUM_INCREASED", MORE, WIDER),
    row(Kind::ExclusiveMaximumAdded, "EXCLUSIVE_MAXIMUM_ADDED", ADDED, UNLIMITED),
    row(Kind::ExclusiveMaximumDecreased, "EXCLUSIVE_MAXIMUM_DECREASED", LESS, WIDER),
    row(Kind::ExclusiveMinimumAdded, "EXCLUSIVE_MINIMUM_ADDED", ADDED, UNLIMITED),
    row(Kind::ExclusiveMinimumIncreased, "EXCLUSIVE_MINIMUM_INCREASED", MORE, WIDER),
    row(Kind::MultipleOfAdded, "MULTIPLE_OF_ADDED", ADDED, UNLIMITED),
    row(Kind::MultipleOfExpanded, "MULTIPLE_OF_EXPANDED", MORE, DIVISOR),
    row(Kind::MultipleOfChanged, "MULTIPLE_OF_CHANGED", CHANGED, DIVISOR),
    row(Kind::RequiredAttributeAdded, "REQUIRED_ATTRIBUTE_ADDED", ADDED, REQUIRED),
    row(Kind::MaxPropertiesAdded, "MAX_PROPERTIES_ADDED", ADDED, UNLIMITED),
    row(Kind::MaxPropertiesDecreased, "MAX_PROPERTIES_DECREASED", LESS, WIDER),
    row(Kind::MinPropertiesAdded, "MIN_PROPERTIES_ADDED", ADDED, UNLIMITED),
    row(Kind::MinPropertiesIncreased, "MIN_PROPERTIES_INCREASED", MORE, WIDER),
    row(Kind::AdditionalPropertiesRemoved, "ADDITIONAL_PROPERTIES_REMOVED", ADDED, CLOSED_NOW),
    row(Kind::AdditionalPropertiesNarrowed, "ADDITIONAL_PROPERTIES_NARROWED", FEWER, CLOSED_NOW),
    row(Kind::DependencyArrayAdded, "DEPENDENCY_ARRAY_ADDED", ADDED, DEPENDENCY),
    row(Kind::DependencyArrayExtended, "DEPENDENCY_ARRAY_EXTENDED", MORE_ELEMENTS, DEPENDENCY),
    row(Kind::DependencyArrayChanged, "DEPENDENCY_ARRAY_CHANGED", CHANGED, DEPENDENCY),
    row(Kind::DependencySchemaAdded, "DEPENDENCY_SCHEMA_ADDED", ADDED, DEPENDENCY),
    row(
        Kind::RequiredPropertyAddedToOpen,
        "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
        ADDED_TO_OPEN,
        REQUIRED_IN_OPEN,
    ),
    row(
        Kind::RequiredPropertyWithDefaultAddedToOpen,
        "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL",
        ADDED_TO_OPEN,
        OPEN,
    ),
    row(Kind::OptionalPropertyAddedToOpen, "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", ADDED_TO_OPEN, OPEN),
    row(
        Kind::RequiredPropertyAddedToUnopen,
        "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL",
        ADDED_TO_UNOPEN,
        REQUIRED,
    ),
    row(Kind::PropertyRemovedFromClosed, "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL", REMOVED_FROM_CLOSED, REMOVED),
    row(
        Kind::PropertyRemovedNotCovered,
        "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
        REMOVED_NOT_COVERED,
        REMOVED_PARTLY,
    ),
    row(
        Kind::PropertyAddedNotCovered,
        "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
        ADDED_NOT_COVERED,
        ADDED_PARTLY,
    ),
    row(Kind::UnevaluatedPropertiesRemoved, "UNEVALUATED_PROPERTIES_REMOVED", ADDED, CLOSED_NOW),
    row(Kind::UnevaluatedPropertiesNarrowed, "UNEVALUATED_PROPERTIES_NARROWED", FEWER, CLOSED_NOW),
    row(Kind::MaxItemsAdded, "MAX_ITEMS_ADDED", ADDED, UNLIMITED),
    row(Kind::MaxItemsDecreased, "MAX_ITEMS_DECREASED", LESS, WIDER),
    row(Kind::MinItemsAdded, "MIN_ITEMS_ADDED", ADDED, UNLIMITED),
    row(Kind::MinItemsIncreased, "MIN_ITEMS_INCREASED", MORE, WIDER),
    row(Kind::MaxContainsAdded, "MAX_CONTAINS_ADDED", ADDED, UNLIMITED),
    row(Kind::MaxContainsDecreased, "MAX_CONTAINS_DECREASED", LESS, WIDER),
    row(Kind::MinContainsAdded, "MIN_CONTAINS_ADDED", ADDED, UNLIMITED),
    row(Kind::MinContainsIncreased, "MIN_CONTAINS_INCREASED", MORE, WIDER),
    row(Kind::UniqueItemsAdded, "UNIQUE_ITEMS_ADDED", ADDED, UNLIMITED),
    row(Kind::AdditionalItemsRemoved, "ADDITIONAL_ITEMS_REMOVED", ADDED, ITEMS_CLOSED_NOW),
    row(Kind::AdditionalItemsNarrowed, "ADDITIONAL_ITEMS_NARROWED", FEWER, ITEMS_CLOSED_NOW),
    row(Kind::UnevaluatedItemsRemoved, "UNEVALUATED_ITEMS_REMOVED", ADDED, ITEMS_CLOSED_NOW),
    row(Kind::UnevaluatedItemsNarrowed, "UNEVALUATED_ITEMS_NARROWED", FEWER, ITEMS_CLOSED_NOW),
    row(Kind::ItemAddedToOpen, "ITEM_ADDED_TO_OPEN_CONTENT_MODEL", ADDED_TO_OPEN, ITEM_IN_OPEN),
    row(Kind::ItemRemovedFromClosed, "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL", REMOVED_FROM_CLOSED, ITEM_REMOVED),
    row(
        Kind::ItemRemovedNotCovered,
        "ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
        REMOVED_NOT_COVERED,
        ITEM_REMOVED,
    ),
    row(
        Kind::ItemAddedNotCovered,
        "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
        ADDED_NOT_COVERED,
        ITEM_ADDED_PARTLY,
    ),
    row(Kind::EnumArrayNarrowed, "ENUM_ARRAY_NARROWED", FEWER, ENUM),
    row(Kind::EnumArrayChanged, "ENUM_ARRAY_CHANGED", TYPE, ENUM),
    row(Kind::CombinedTypeChanged, "COMBINED_TYPE_CHANGED", TYPE, CRITERION),
    row(Kind::ProductTypeExtended, "PRODUCT_TYPE_EXTENDED", MORE_ELEMENTS, PRODUCT),
    row(Kind::SumTypeNarrowed, "SUM_TYPE_NARROWED", FEWER, SUM),
    row(Kind::CombinedTypeSubschemasChanged, "COMBINED_TYPE_SUBSCHEMAS_CHANGED", TYPE, BRANCHES),
    row(Kind::NotTypeExtended, "NOT_TYPE_EXTENDED", MORE_ELEMENTS, NOT),
    row(Kind::TooLarge, "SCHEMAS_TOO_LARGE_TO_COMPARE", TOO_LARGE_SENTENCE, TOO_LARGE),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_has_a_row() {
        assert_eq!(FACTS.len(), Kind::TooLarge as usize + 1);
        assert!(FACTS.iter().enumerate().all(|(at, facts)| facts.kind as usize == at));
    }
}
